//! Reads the test results that the explored command writes as JUnit XML (`--results`).

use quick_xml::Reader;
use quick_xml::events::Event;

/// Counts the test cases that have a failure or an error. If the XML is truncated or malformed, for example
/// because the command was killed, the cases before that point are counted.
pub fn count_failed_test_cases(xml: &str) -> usize {
    let mut reader = Reader::from_str(xml);
    let mut failed_count = 0;
    // A case can have several failures and errors, but counts only once.
    let mut in_uncounted_case = false;

    loop {
        match reader.read_event() {
            Ok(Event::Start(element) | Event::Empty(element)) => match element.local_name().as_ref() {
                "testcase" => in_uncounted_case = true,
                "failure" | "error" if in_uncounted_case => {
                    failed_count += 1;
                    in_uncounted_case = false;
                }
                _ => {}
            },
            Ok(Event::Eof) | Err(_) => return failed_count,
            Ok(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_fails_once_and_its_output_is_text() {
        let xml = "<?xml version='1.0'?><testsuite><testcase name='a'><failure/><error>x</error></testcase>\
                   <testcase name='b'><system-out><![CDATA[<failure/>]]></system-out></testcase>\
                   <testcase name='c'/><testcase name='d'><error message='y'/></testc";
        assert_eq!(count_failed_test_cases(xml), 2);
        assert_eq!(count_failed_test_cases("no XML"), 0);
    }
}
