use super::*;

fn rule(sid: u32, options: &str) -> String {
    format!("alert tcp any any -> any any (msg:\"a\"; {options} sid:{sid};)\n")
}

fn chosen(wanted: &str, others: &str) -> Selection {
    Selection::new(parse(wanted), &parse(others))
}

#[test]
fn rules_that_set_the_tested_bits_are_added_until_none_is_missing() {
    let others = [
        rule(2, "flowbits:set,one; flowbits:noalert;"),
        rule(3, "flowbits: isset , one; flowbits:set,two;"),
        rule(4, "flowbits:set,unused;"),
        rule(5, "xbits:set,two,track ip_src;"),
        rule(6, "hostbits:unset,host,src;"),
        rule(1, "flowbits:set,two;"),
    ];
    let selection = chosen(
        &rule(1, "flowbits:isset,none|two; xbits:isnotset,host,track ip_src;"),
        &others.concat(),
    );
    let sids = Vec::from_iter(selection.rules.iter().filter_map(|rule| rule.sid));
    assert_eq!(
        (sids, selection.counts(), selection.wanted_sids()),
        (vec![1, 3, 6, 2], (1, 3), [1].into())
    );
}

#[test]
fn lua_and_files_are_refused_in_any_spelling_but_not_as_text() {
    for options in [
        "lua:a.lua;",
        "  LuaJIT : a;",
        "dataset:set,a,type string,save /tmp/a;",
        "content:\"a\\;\"; filestore;",
        "filesha256:list;",
        "tls_store;",
        "con\\\ntent:\"a\"; lu\\\na:b;",
    ] {
        let selection = chosen(&rule(7, options), "");
        assert_eq!(selection.text(), "", "{options}");
        assert!(
            selection.refused[0].starts_with("line 1, sid 7: a hunt refuses"),
            "{options}"
        );
    }
    assert_eq!(
        chosen("alert ip any any -> any any (lua:a; sid:1;)", "").counts(),
        (0, 0)
    );
    assert_eq!(chosen(&rule(7, "content:\"\\; lua:a\";"), "").counts(), (1, 0));
    let needed = chosen(&rule(1, "flowbits:isset,a;"), &rule(2, "lua:x; flowbits:set,a;"));
    assert!(needed.refused[0].starts_with("a rule of the tap that the others need, sid 2"));
}

#[test]
fn options_outside_the_brackets_are_refused() {
    for options in [
        "lua:a.lua; sid:1;",
        "dataset:set,a,type string,save a; msg:\"(\"; sid:1;)",
        "lua:a(b; sid:1;)",
        "xfilestore; (sid:1;)",
    ] {
        let selection = chosen(&format!("alert ip any any -> any any {options}"), "");
        assert_eq!(
            (selection.text().as_str(), selection.refused.len()),
            ("", 1),
            "{options}"
        );
    }
    assert_eq!(
        chosen("alert ip $LUA_NET any -> ::1 1:9 (sid:1;)", "").counts(),
        (1, 0)
    );
}

#[test]
fn no_text_becomes_a_second_rule() {
    let long = rule(1, &format!("content:\"{}\";", "a".repeat(8200)));
    for text in [long.as_str(), "alert a (\0 sid:1;)", "no rule"] {
        let selection = chosen(text, "");
        assert_eq!(
            (selection.text().as_str(), selection.refused.len()),
            ("", 1),
            "{text}"
        );
    }
}

#[test]
fn file_as_people_save_it_gives_the_same_rules_and_none_rejects() {
    let saved = "\u{feff}# a\r\n\t rejectboth tcp any any -> any any (msg:\"a\"; \\\r\n sid:1;)\rDrop ip any any -> any any (sid:2;)";
    let selection = chosen(saved, "");
    assert_eq!(
        selection.text(),
        "alert tcp any any -> any any (msg:\"a\";  sid:1;)\nalert ip any any -> any any (sid:2;)\n"
    );
    assert_eq!(selection.rules[1].line, 4);
}

#[test]
fn only_a_change_of_what_a_rule_matches_makes_it_new() {
    let [first, described, changed, silent] = [
        "content:\"a\"; rev:1;",
        "content:\"a\"; rev:2; metadata:updated_at 2026;",
        "content:\"b\"; rev:1;",
        "content:\"a\"; flowbits:noalert;",
    ]
    .map(|options| parse(&rule(1, options)).remove(0));
    assert_eq!(first.fingerprint(), described.fingerprint());
    assert_ne!(first.fingerprint(), changed.fingerprint());
    assert!(first.can_alert() && !silent.can_alert());
}

/// `new-rules.json` stores fingerprints. With other values, every rule would be new after an upgrade.
#[test]
fn fingerprint_keeps_its_stored_value() {
    let rules = parse(&rule(1, "content:\"a\"; rev:1;"));
    assert_eq!(rules[0].fingerprint(), 0xd3bd_afa0_41bc_f39d);
}
