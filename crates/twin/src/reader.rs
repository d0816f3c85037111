//! Parses a twin file, which records how a PKCS#11 device answered the questions of `strongroom probe`.
//!
//! The file is a subset of TOML. It has one table for each subject, and each key in a table is an answer that
//! lists its questions:
//!
//! ```toml
//! format = 1
//!
//! ["generate aes"]
//! ok = ["plain", "SIGN=true"]
//! TEMPLATE_INCONSISTENT = ["SENSITIVE=false"]
//! ```
//!
//! Every `C_Initialize` reads the file, so parsing must be fast. The parser therefore consumes TOML tokens
//! directly instead of building a document tree.

use std::borrow::Cow;
use std::collections::hash_map::Entry::{Occupied, Vacant};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::str::FromStr;

use rustc_hash::FxHashMap;
use toml_parser::lexer::{Lexer, Token, TokenKind};
use toml_parser::{ParseError, Raw, Source};

use crate::answers::Entry;
use crate::{Answer, Answers, FORMAT, FileError, LineError, Question, Subject};

/// The maximum size of a twin file in bytes (2 MiB). That is several times what the probe writes.
pub const MAX_FILE_SIZE: usize = 2 << 20;

impl Answers {
    /// Reads a twin file.
    ///
    /// # Errors
    ///
    /// Fails if the file can't be read or parsed. An empty or unfinished file isn't an error here.
    pub fn read(path: &Path) -> Result<Self, FileError> {
        Self::from_bytes(&read_file(path)?)
    }

    /// Reads a twin file only up to the end of the table `token`, which the probe writes first.
    ///
    /// # Errors
    ///
    /// Fails if the file can't be read, or if the part that is parsed is invalid.
    pub fn read_token_table(path: &Path) -> Result<Self, FileError> {
        let content = read_file(path)?;
        Reader::parse(&decode_file(&content)?, Some(Subject::Token))
    }

    /// Parses the content of a twin file, in any of the encodings that editors commonly save.
    ///
    /// # Errors
    ///
    /// Fails if the content is too large, isn't text, or has an invalid line.
    pub fn from_bytes(content: &[u8]) -> Result<Self, FileError> {
        decode_file(content)?.parse()
    }
}

impl FromStr for Answers {
    type Err = FileError;

    fn from_str(text: &str) -> Result<Self, FileError> {
        Reader::parse(text, None)
    }
}

/// A parser with one token of lookahead.
struct Reader<'t> {
    source: Source<'t>,
    tokens: Lexer<'t>,
    /// The next token to consume.
    token: Token,
    /// The number of the line that `token` is in.
    line: u32,
    /// A cache of parsed questions, by their source text. A probed file repeats the same few hundred
    /// questions.
    questions: FxHashMap<&'t str, Question>,
}

impl<'t> Reader<'t> {
    /// Parses `text` up to the end of the table `last_table`, or completely if that is `None`.
    fn parse(text: &'t str, last_table: Option<Subject>) -> Result<Answers, FileError> {
        let source = Source::new(text);
        let mut tokens = source.lex();
        let Some(token) = tokens.next() else { return Ok(Answers::default()) };

        let mut reader = Reader { source, tokens, token, line: 1, questions: FxHashMap::default() };
        let mut answers =
            reader.parse_file(last_table).map_err(|error| FileError::Line(reader.line, error))?;

        for table in answers.tables.values_mut() {
            sort_table(table)?;
        }
        Ok(answers)
    }

    fn parse_file(&mut self, last_table: Option<Subject>) -> Result<Answers, LineError> {
        let mut answers = Answers::default();
        while self.skip_to_next_key() {
            self.parse_top_level_key(&mut answers)?;
        }

        let mut entries = Vec::new();
        while self.accept(TokenKind::LeftSquareBracket) {
            let subject = self.parse_subject()?;
            while self.skip_to_next_key() {
                self.parse_answer(subject, &mut entries)?;
            }
            answers.tables.entry(subject).or_default().append(&mut entries);

            if Some(subject) == last_table {
                break;
            }
        }

        Ok(answers)
    }

    /// Parses a line above the first table: either `format = N` or `unfinished = "RUN_ID"`.
    fn parse_top_level_key(&mut self, answers: &mut Answers) -> Result<(), LineError> {
        let name = self.parse_string("a subject, such as [\"generate aes\"]")?;
        if name != "format" && name != "unfinished" {
            return Err(LineError::MissingSubject(name.into_owned()));
        }

        self.expect(TokenKind::Equals, "=")?;
        let value = self.parse_string("a value")?;

        if name == "format"
            && let Ok(format @ 1..) = value.parse::<u32>()
        {
            return if format <= FORMAT { Ok(()) } else { Err(LineError::NewerFormat(format)) };
        }
        if name == "unfinished"
            && let Ok(run_id) = u32::from_str_radix(&value, 16)
        {
            answers.unfinished = Some(run_id);
            return Ok(());
        }

        Err(LineError::InvalidSetting { name: name.into_owned(), value: value.into_owned() })
    }

    /// Parses the header of a table, after its opening bracket.
    fn parse_subject(&mut self) -> Result<Subject, LineError> {
        let name = self.parse_string("a subject")?;
        self.expect(TokenKind::RightSquareBracket, "] after a subject in quotes, as in [\"generate aes\"]")?;
        Subject::parse(&name).ok_or_else(|| subject_error(&name))
    }

    /// Parses `ANSWER = [QUESTION, ...]`, and adds an entry for each question.
    fn parse_answer(&mut self, subject: Subject, entries: &mut Vec<Entry>) -> Result<(), LineError> {
        let name = self.parse_string("a result")?;
        let Some(answer) = parse_leniently(&name, Answer::parse) else {
            return Err(LineError::UnknownAnswer(name.into_owned()));
        };
        self.expect(TokenKind::Equals, "= after a result, which needs quotes if it has spaces")?;
        self.expect(TokenKind::LeftSquareBracket, "a list of checks, such as [\"TOKEN=false\"]")?;

        while self.peek_past_newlines() != TokenKind::RightSquareBracket {
            let question = self.parse_question(subject)?;
            if !subject.supports_question(question) {
                return Err(LineError::MisplacedQuestion { subject, question });
            }
            if !subject.supports_answer(question, &answer) {
                return Err(LineError::MisplacedAnswer { subject, question, answer });
            }
            entries.push(Entry { question, answer: answer.clone(), line: self.line });

            if self.peek_past_newlines() != TokenKind::RightSquareBracket {
                self.expect(TokenKind::Comma, "a comma or ] after a check in quotes")?;
            }
        }

        // Consume the closing bracket.
        self.advance();
        Ok(())
    }

    fn parse_question(&mut self, subject: Subject) -> Result<Question, LineError> {
        let raw = self.take_raw_string("a check or ]")?;
        let vacant = match self.questions.entry(raw.as_str()) {
            Occupied(cached) => return Ok(*cached.get()),
            Vacant(vacant) => vacant,
        };

        let text = decode_string(raw)?;
        match parse_leniently(&text, Question::parse) {
            Some(question) => Ok(*vacant.insert(question)),
            None if subject == Subject::Mechanisms => Err(LineError::UnknownMechanism(text.into_owned())),
            None => Err(LineError::UnknownQuestion(text.into_owned())),
        }
    }

    /// Consumes a bare or quoted string, and decodes it. `expected` describes the string for the error.
    fn parse_string(&mut self, expected: &'static str) -> Result<Cow<'t, str>, LineError> {
        decode_string(self.take_raw_string(expected)?)
    }

    /// Consumes a bare or quoted string without decoding it.
    fn take_raw_string(&mut self, expected: &'static str) -> Result<Raw<'t>, LineError> {
        if !matches!(self.peek(), TokenKind::Atom | TokenKind::BasicString | TokenKind::LiteralString) {
            return Err(LineError::Expected(expected));
        }

        let raw = self.source.get(self.token).ok_or(LineError::Expected(expected))?;
        self.advance();
        Ok(raw)
    }

    /// Skips empty lines, and returns whether a TOML key follows, rather than a table header or the end.
    fn skip_to_next_key(&mut self) -> bool {
        !matches!(self.peek_past_newlines(), TokenKind::LeftSquareBracket | TokenKind::Eof)
    }

    fn expect(&mut self, kind: TokenKind, expected: &'static str) -> Result<(), LineError> {
        if self.accept(kind) { Ok(()) } else { Err(LineError::Expected(expected)) }
    }

    /// Consumes the next token if it has this kind, and returns whether it did.
    fn accept(&mut self, kind: TokenKind) -> bool {
        let is_next = self.peek() == kind;
        if is_next {
            self.advance();
        }
        is_next
    }

    /// Like [`Self::peek`], but also skips and counts line breaks.
    fn peek_past_newlines(&mut self) -> TokenKind {
        while self.accept(TokenKind::Newline) {
            self.line += 1;
        }
        self.token.kind()
    }

    /// Skips white space and comments, and returns the kind of the next token.
    fn peek(&mut self) -> TokenKind {
        while matches!(self.token.kind(), TokenKind::Whitespace | TokenKind::Comment) {
            self.advance();
        }
        self.token.kind()
    }

    /// Moves to the next token. At the end of the file, the token remains `Eof`.
    fn advance(&mut self) {
        self.token = self.tokens.next().unwrap_or(self.token);
    }
}

/// Sorts a table by question, and drops repeated entries. Fails if a question has two different answers.
fn sort_table(table: &mut Vec<Entry>) -> Result<(), FileError> {
    table.sort_unstable_by_key(|entry| (entry.question, entry.line));
    table.dedup_by(|next, first| next.question == first.question && next.answer == first.answer);

    if let Some([first, next]) = table.windows(2).find(|pair| pair[0].question == pair[1].question) {
        let error = LineError::ConflictingAnswers { question: first.question, other_line: first.line };
        return Err(FileError::Line(next.line, error));
    }
    Ok(())
}

/// Reads a file, but at most [`MAX_FILE_SIZE`] bytes plus one. The extra byte lets [`decode_file`] detect a
/// file that is too large.
fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    // Only a regular file is opened, because opening a pipe could block the application forever.
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() {
        return Err(io::Error::other("it isn't a regular file"));
    }

    let limit = MAX_FILE_SIZE as u64 + 1;
    let mut content = Vec::with_capacity(metadata.len().min(limit) as usize);
    File::open(path)?.take(limit).read_to_end(&mut content)?;
    Ok(content)
}

/// Converts the content of a file to text, without a copy if it's plain ASCII.
fn decode_file(content: &[u8]) -> Result<Cow<'_, str>, FileError> {
    if content.len() > MAX_FILE_SIZE {
        return Err(FileError::TooLarge);
    }

    if let Ok(text) = str::from_utf8(content)
        && text.is_ascii()
        && !text.contains('\0')
    {
        return Ok(text.into());
    }

    let text = strongroom_text::decode(content).map_err(FileError::NotText)?;
    // Lines copied from a web page can contain no-break spaces, which TOML doesn't treat as white space.
    Ok(text.replace('\u{a0}', " ").into())
}

/// Removes the quotes from a TOML string, and resolves its escapes.
fn decode_string(raw: Raw<'_>) -> Result<Cow<'_, str>, LineError> {
    let mut text = Cow::Borrowed("");
    let mut error = None::<ParseError>;
    raw.decode_key(&mut text, &mut error);

    match error {
        None => Ok(text),
        Some(_) => Err(LineError::InvalidString(raw.as_str().to_owned())),
    }
}

/// Calls `parse`. If that fails, retries in uppercase with underscores, because other tools spell constants
/// like `sha256-rsa-pkcs`.
fn parse_leniently<T>(text: &str, parse: fn(&str) -> Option<T>) -> Option<T> {
    parse(text).or_else(|| parse(&text.to_ascii_uppercase().replace('-', "_")))
}

/// Returns the error for a subject that can't be parsed. If only the key's class is missing, as in
/// `generate ec`, the error says so.
fn subject_error(name: &str) -> LineError {
    if Subject::parse(&format!("{name}-private")).is_some() {
        LineError::MissingKeyClass(name.to_owned())
    } else {
        LineError::UnknownSubject(name.to_owned())
    }
}
