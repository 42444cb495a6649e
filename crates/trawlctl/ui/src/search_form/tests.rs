use super::*;

const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);

fn request(page: SearchPage, parameters: &[(&str, &str)]) -> Result<String, String> {
    let parameters = parameters
        .iter()
        .map(|(name, value)| ((*name).into(), (*value).into()));
    query(&SearchForm::from_parameters(page, parameters.collect()), NOW)
}

fn filter(form: &SearchForm, now: Timestamp) -> Result<Filter, String> {
    match form.search(now).map_err(|error| error.parameter)? {
        PageSearch::Alerts(filter) | PageSearch::Records(filter) | PageSearch::Host(_, filter) => Ok(filter),
        other => panic!("{other:?}"),
    }
}

fn query(form: &SearchForm, now: Timestamp) -> Result<String, String> {
    let filter = Filter {
        types: Vec::new(),
        ..filter(form, now)?
    };
    Ok(Request::Alerts { filter }.query())
}

#[test]
fn until_includes_its_day_and_from_replaces_the_period() {
    for (since, until, expected) in [
        (
            "",
            "2027-01-05",
            "since=2027-01-05T00%3A00%3A00Z&until=2027-01-06T00%3A00%3A00Z",
        ),
        (
            "",
            "today",
            "since=2027-01-14T08%3A00%3A00Z&until=2027-01-16T00%3A00%3A00Z",
        ),
        (
            "7:05",
            "now",
            "since=2027-01-15T07%3A05%3A00Z&until=2027-01-15T08%3A00%3A00Z",
        ),
    ] {
        let typed = [("period", "24h"), ("since", since), ("until", until)];
        assert_eq!(request(SearchPage::Records, &typed).unwrap(), expected);
    }
}

#[test]
fn next_page_keeps_the_period_and_other_links_begin_anew() {
    let form = SearchForm::new(SearchPage::Records)
        .with(Input::Period, "15m")
        .with(Input::Until, "5m");
    let (first, last) = (
        filter(&form, NOW).unwrap(),
        format!("{NOW}_{:032x}", 7).parse().unwrap(),
    );
    let next = form.next_page(&first, last);
    let later = NOW + jiff::SignedDuration::from_hours(1);
    assert_eq!(
        filter(&next, later),
        Ok(Filter {
            before: Some(last),
            ..first.clone()
        })
    );
    assert_eq!(filter(&next.on(SearchPage::Records), later), Ok(first));
    assert_eq!(filter(&next.hiding(7), later).unwrap().before, None);
}

#[test]
fn empty_form_searches_the_last_day() {
    let query = request(SearchPage::Alerts, &[("rule", ""), ("until", " ")]);
    assert_eq!(query.unwrap(), "since=2027-01-14T08%3A00%3A00Z");
}

#[test]
fn period_ends_at_a_time_in_utc_or_with_an_offset() {
    for until in [
        "2027-01-01 12:00",
        "2027-01-01 12:00:00 UTC",
        "2027-01-01T13:00:00+01:00",
    ] {
        assert_eq!(
            request(SearchPage::Alerts, &[("period", "1h30m"), ("until", until)]).unwrap(),
            "since=2027-01-01T10%3A30%3A00Z&until=2027-01-01T12%3A00%3A00Z"
        );
    }
}

#[test]
fn values_stay_values() {
    let query = request(SearchPage::Alerts, &[("severity", "1, 2"), ("name", "a&rule=1")]);
    assert!(
        query
            .unwrap()
            .ends_with("&severity=1&severity=2&name=a%26rule%3D1")
    );
}

#[test]
fn refusal_names_the_input() {
    for (page, name, value) in [
        (SearchPage::Alerts, "period", "0h"),
        (SearchPage::Alerts, "period", "é"),
        (SearchPage::Alerts, "until", "01/02/2026"),
        (SearchPage::Alerts, "until", "1960-01-01 12:00"),
        (SearchPage::Alerts, "address", "192.0.2.1 OR *"),
        (SearchPage::Alerts, "adress", "192.0.2.1"),
        (SearchPage::Host, "address", "192.0.2.0/24"),
        (SearchPage::Records, "port", "80-"),
        (SearchPage::Record, "id", "7"),
    ] {
        assert_eq!(request(page, &[(name, value)]), Err(name.into()), "{value}");
    }
    let repeated = request(SearchPage::Alerts, &[("rule", "1"), ("rule", "2")]);
    assert_eq!(repeated, Err("rule".into()));
}

#[test]
fn hidden_rules_add_up_and_reach_the_request() {
    let all = SearchForm::new(SearchPage::Alerts).with(Input::Message, "a, b");
    let form = all.clone().with(Input::Rule, 7).hiding(7).hiding(8).hiding(8);
    let query = query(&form, NOW).unwrap();
    assert!(
        query.ends_with("Z&message=a%2C+b&exclude_rule=7&exclude_rule=8"),
        "{query}"
    );
    assert_eq!(all.without_exclusions(), None);
    assert_eq!(form.without_exclusions(), Some(all));
}

#[test]
fn link_keeps_what_the_other_page_has_inputs_for() {
    let form = SearchForm::new(SearchPage::Alerts)
        .with(Input::Rule, 7)
        .during(900, NOW);
    assert_eq!(
        form.on(SearchPage::Host)
            .with(Input::Address, "2001:db8::1")
            .link(),
        "host?period=15m&until=2027-01-15%2008%3A00%3A00&address=2001%3Adb8%3A%3A1"
    );
}
