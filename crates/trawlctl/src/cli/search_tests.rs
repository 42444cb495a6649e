use clap::Parser;
use trawl_search::Request;

use crate::cli::{Cli, Command};

const ID: &str = "5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b";

fn parse(line: &str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(format!("trawlctl {}", line.replace("ID", ID)).split(' '))
}

#[test]
fn every_flag_reaches_the_request() {
    let line = "search --since all --until 2026-03-01T12:00:00Z --tap a,b --node n --type alert,dns --severity 1 \
                    --rule 7 --address 10.1.2.3/8 --peer ::1 --port 53 --name A,b. --community-id 1:LQU9qZlK+B5F3KDmev6m5PMibrg= \
                    --message a,b --exclude-rule 8,9 --exclude-address ::2 --exclude-port 22 --exclude-name c --exclude-message d";
    let Command::Search(args) = parse(line).unwrap().command else {
        panic!("another command");
    };
    let filter = args.query.filter(&args.types, None).unwrap();
    assert_eq!(
        Request::Alerts { filter }.query(),
        "until=2026-03-01T12%3A00%3A00Z&tap=a&tap=b&node=n&type=signature&type=dns&severity=1&rule=7\
             &address=10.0.0.0%2F8&peer=%3A%3A1&port=53&name=a&name=b&name=a%2Cb&community_id=1%3ALQU9qZlK%2BB5F3KDmev6m5PMibrg%3D\
             &message=a%2Cb&exclude_rule=8&exclude_rule=9&exclude_address=%3A%3A2&exclude_port=22&exclude_name=c&exclude_message=d"
    );
}

#[test]
fn refuses_wrong_values_and_flags_that_would_be_ignored() {
    for line in [
        "search --id ID -o json",
        "alerts --by-rule --since all",
        "alerts -f --since -1h",
        "search --since yesterday --until now",
        "timeline --address 192.0.2[.]1:80 --at 8:05",
        "capture create --for ID --gateway https://g",
    ] {
        parse(line).expect(line);
    }
    for line in [
        "search --id 5f0",
        "timeline",
        "timeline ID --at 1h",
        "search --id ID --port 53",
        "search --id ID --type dns",
        "search --type flow",
        "search --since 01/02/2026",
        "search --address example.com",
        "alerts --limit 5001",
        "alerts --severity 0",
        "alerts --by-rule --follow",
        "alerts --by-rule --limit 5",
        "search --id ID --exclude-rule 7",
        "alerts --follow --until 1h",
        "alerts --no-signature-check",
        "tap mute t 7 --reason r --manifest-key k",
        "capture create",
        "capture create --for ID --filter tcp",
        "capture create --for ID --from -1m",
        "capture create --tap t --force",
        "capture create --tap t --gateway https://g",
        "capture create --tap t --no-signature-check",
    ] {
        assert_eq!(parse(line).expect_err(line).exit_code(), 2, "{line}");
    }
}
