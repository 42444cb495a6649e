use serde::Serialize;

use crate::*;

fn assert_serialized_as_named<T: Serialize>(values: &[T], name: fn(&T) -> &'static str) {
    for value in values {
        assert_eq!(serde_json::to_value(value).unwrap(), name(value));
    }
}

#[test]
fn enum_values_are_named_as_they_are_serialized() {
    macro_rules! check {
        ($($type:ident)*) => { $(assert_serialized_as_named($type::ALL, |value| value.as_str());)* };
    }
    check!(AnalyzerName AnalyzerState);
    check!(MirrorChange);
    check!(Duplication FailedPhase FailureReason JobPhase MirrorDirection MirrorPhase MirrorProvider);
    check!(Outcome PolicyPhase RequestType StopReason TapMode TapPhase TapType TriggerSource TriggerType);
}
