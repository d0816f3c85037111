//! Reads the JUnit XML that a command writes.

use quick_xml::Reader;
use quick_xml::events::Event;

/// Returns how many test cases have a failure or an error. A file that a killed command left counts up to its end.
pub fn failed_tests(xml: &str) -> usize {
    let mut reader = Reader::from_str(xml);
    let (mut failed, mut is_counted) = (0, true);
    loop {
        match reader.read_event() {
            Ok(Event::Start(element) | Event::Empty(element)) => match element.local_name().as_ref() {
                "testcase" => is_counted = false,
                "failure" | "error" if !is_counted => (failed, is_counted) = (failed + 1, true),
                _ => {}
            },
            Ok(Event::Eof) | Err(_) => return failed,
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
        assert_eq!(failed_tests(xml), 2);
        assert_eq!(failed_tests("no XML"), 0);
    }
}
