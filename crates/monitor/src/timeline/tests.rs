use serde_json::json;
use strongroom_model::Handle;

use super::*;
use crate::Search;

const EPOCH: Epoch = Epoch { micros: 0 };

fn at(ms: u64) -> Moment {
    Moment(Duration::from_millis(ms))
}

fn ms(ms: u64) -> Option<Duration> {
    Some(Duration::from_millis(ms))
}

fn sign(node: u16, key: &str) -> ListedCall {
    let (user, handle) = (Some("app".to_owned()), Some(Handle(key.len() as u64)));
    ListedCall { user, handle, key: Some(key.to_owned()), ..ListedCall::new("C_Sign", Some(NodeId(node))) }
}

fn failed(result: ReturnCode) -> ListedCall {
    ListedCall { result, ..sign(0, "tls") }
}

/// Returns the time and the count of each line.
fn lines(timeline: &Timeline, filter: CallFilter, now: u64) -> Vec<(u64, u64)> {
    let listed = timeline.list(&CallFilter { limit: filter.limit.max(500), ..filter }, EPOCH, at(now));
    let line = |line: &Value| (line["time"].as_f64().unwrap() as u64, line["count"].as_u64().unwrap());
    listed["calls"].as_array().unwrap().iter().map(line).collect()
}

#[test]
fn equal_calls_are_merged_and_filterable() {
    let timeline = Timeline::default();
    for (time, call) in [
        (100, sign(0, "tls")),
        (200, sign(0, "tls")),
        (300, failed(ReturnCode::DEVICE_ERROR)),
        (400, failed(ReturnCode::SIGNATURE_INVALID)),
        (1100, sign(0, "tls")),
        (1200, sign(1, "Zahlungs-SCHLÜSSEL")),
        (1300, ListedCall { user: Some("bob".to_owned()), ..ListedCall::new("C_Login", Some(NodeId(0))) }),
    ] {
        timeline.add(call, at(time), ms(1));
    }
    let (all, text) = (CallFilter::default, |text: &str| Some(text.to_owned()));
    let found = |filter| lines(&timeline, filter, 1500);
    assert_eq!(found(all()), [(1300, 1), (1200, 1), (1100, 1), (400, 1), (300, 1), (100, 2)]);
    assert_eq!(found(CallFilter { result: text("errors"), ..all() }), [(300, 1)]);
    assert_eq!(found(CallFilter { result: text("CKR_SIGNATURE_INVALID"), ..all() }), [(400, 1)]);
    assert_eq!(found(CallFilter { function: text("C_Login"), ..all() }), [(1300, 1)]);
    assert_eq!(found(CallFilter { user: text("bob"), ..all() }), [(1300, 1)]);
    assert_eq!(found(CallFilter { node: Some(NodeId(1)), ..all() }), [(1200, 1)]);
    assert_eq!(found(CallFilter { handle: Some(Handle(19)), ..all() }), [(1200, 1)]);
    for key in [" schlüssel ", "0x13", "19"] {
        assert_eq!(found(CallFilter { key: Search::new(key), ..all() }), [(1200, 1)], "{key}");
    }
    assert_eq!(found(CallFilter { until: Some(400.0), ..all() }), [(300, 1), (100, 2)]);

    let page = timeline.list(&CallFilter { limit: 5, ..all() }, EPOCH, at(1500));
    assert_eq!((page["calls"].as_array().unwrap().len(), &page["more"]), (5, &json!(true)));
    assert_eq!(page["choices"]["users"], json!(["app", "bob"]));
}

#[test]
fn a_flood_of_different_calls_is_counted_and_pushes_no_error_out() {
    let timeline = Timeline::default();
    timeline.add(failed(ReturnCode::DEVICE_ERROR), at(0), ms(1));
    for second in 0..600 {
        for key in 0..120 {
            timeline.add(
                ListedCall { handle: Some(Handle(key)), ..sign(0, "") },
                at(second * 1000 + key),
                ms(1),
            );
        }
    }
    let last = lines(&timeline, CallFilter::default(), 600_000);
    assert_eq!(last[..2], [(599_100, 20), (599_099, 1)]);
    let kept = timeline.calls.lock().others.newest_first().count();
    assert!((MAX_OTHER_ROWS - 101..=MAX_OTHER_ROWS).contains(&kept), "{kept}");
    let errors = || CallFilter { result: Some("errors".to_owned()), ..CallFilter::default() };
    assert_eq!(lines(&timeline, errors(), 3_600_000), [(0, 1)]);
    assert_eq!(lines(&timeline, errors(), 3_601_000), []);
    assert_eq!(lines(&timeline, CallFilter::default(), 4_200_000), []);
    assert!(timeline.calls.lock().past_totals.is_empty());
}

#[test]
fn plots_show_rates_percentiles_and_gaps() {
    let timeline = Timeline::default();
    timeline.add(failed(ReturnCode::PIN_INCORRECT), at(500), None);
    for call in 0..100 {
        timeline.add(sign(call % 2, "tls"), at(2500), ms(if call < 98 { 2 } else { 200 }));
    }
    let plots = timeline.plots(60, Some(at(2000)), EPOCH, at(4100));
    assert_eq!(plots["calls"], json!([null, null, 100.0, 0.0]));
    assert_eq!(plots["errors"], json!({ "CKR_PIN_INCORRECT": [1.0, 0.0, 0.0, 0.0] }));
    assert_eq!(plots["p99"], json!([null, null, 200.0, null]));
    assert!((2.0..2.2).contains(&plots["p50"][2].as_f64().unwrap()), "{plots}");

    let recent = timeline.recent(at(2000), at(4100)).unwrap();
    assert_eq!((recent.seconds, recent.all.calls, recent.nodes[&NodeId(1)].calls), (2, 100, 50));
    assert_eq!(timeline.recent(at(2000), at(13_000)).unwrap().all.calls, 0);

    // The last point of an hour has three of its twelve seconds.
    for code in 0..40 {
        timeline.add(failed(ReturnCode(0x8000_0000 + code)), at(7_201_000), ms(1));
    }
    let hour = timeline.plots(3600, Some(at(0)), EPOCH, at(7_203_000));
    assert_eq!((hour["calls"].as_array().unwrap().len(), &hour["step"]), (300, &json!(12_000)));
    let errors = hour["errors"].as_object().unwrap();
    let last: f64 = errors.values().map(|points| points[299].as_f64().unwrap()).sum();
    assert_eq!((errors.len(), (last * 3.0).round()), (6, 40.0));
}

#[test]
fn errors_are_a_trouble_for_five_minutes_and_keep_their_beginning() {
    let timeline = Timeline::default();
    for second in [0, 400, 600, 800, 800] {
        timeline.add_failed(failed(ReturnCode::DEVICE_ERROR), at(second * 1000));
    }
    // A request that failed is no failed call: the client may have retried it.
    timeline.add(failed(ReturnCode::FUNCTION_FAILED), at(800_000), None);

    let [((), errors)] = &timeline.errors(at(850_000), |_, _| ())[..] else { panic!("one code") };
    assert_eq!((errors.count, errors.since, errors.last), (3, at(400_000), at(800_000)));
    assert!(timeline.errors(at(1_101_000), |_, _| ()).is_empty());
}

#[test]
fn errors_with_one_code_are_counted_for_each_cause() {
    let timeline = Timeline::default();
    for fault in [None, Some(2), Some(2)] {
        timeline.add_failed(ListedCall { fault, ..failed(ReturnCode::DEVICE_ERROR) }, at(0));
    }

    let errors = timeline.errors(at(1000), |call, _| call.fault);

    let counts: Vec<_> = errors.iter().map(|(cause, errors)| (*cause, errors.count)).collect();
    assert_eq!(counts, [(Some(2), 2), (None, 1)]);
}

#[test]
fn errors_are_unknown_while_no_node_answers() {
    let timeline = Timeline::default();
    let uncounted = |now| timeline.plots(60, None, EPOCH, at(now))["uncounted"].clone();

    timeline.record_availability(false, at(1500));
    timeline.record_availability(false, at(2500));
    assert!(timeline.recent(at(0), at(3000)).is_none());
    assert_eq!(uncounted(3000), json!([false, true, true]));

    // The seconds of the outage don't lower the rates after it.
    timeline.record_availability(true, at(3200));
    assert_eq!(timeline.recent(at(0), at(5000)).unwrap().seconds, 2);
    assert_eq!(uncounted(5000), json!([false, true, true, true, false]));
}

#[test]
fn repetitions_extend_a_mark() {
    let timeline = Timeline::default();
    for second in [1, 5, 14, 30] {
        timeline.mark_or_merge(Mark::new(MarkKind::Fault, "again"), at(second * 1000));
    }
    timeline.mark(Mark::new(MarkKind::Stop, "once"), at(3000));
    let marks = |seconds, now| {
        let plots = timeline.plots(seconds, None, EPOCH, at(now));
        let of = |mark: &Value| json!([mark["text"], mark["time"], mark["until"], mark["count"]]);
        plots["marks"].as_array().unwrap().iter().map(of).collect::<Value>()
    };
    let (long, last) = (json!(["again", 1000.0, 14_000.0, 3]), json!(["again", 30_000.0, 30_000.0, 1]));
    assert_eq!(marks(60, 40_000), json!([long, ["once", 3000.0, 3000.0, 1], last]));
    assert_eq!(marks(60, 70_000), json!([long, last]));
}
