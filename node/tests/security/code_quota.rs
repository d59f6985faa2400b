//! The scripts and libraries of users whose keys have a quota.

use crate::resp::support::{Redis, request, with_resp};
use crate::support::{Cluster, run};

/// Returns the connections of the administrator and of two teams. Each kind of a team's code may take 1 MiB.
async fn connect(cluster: &Cluster) -> [Redis; 3] {
    let [mut admin, mut shop, mut bank] = [(); 3].map(|()| Redis::connect(cluster, 1));
    for (name, team) in [("shop", &mut shop), ("bank", &mut bank)] {
        assert_eq!(admin.ask(&format!("XQUOTA SET {name}: MAXMEMORY 1000000")).await, "OK");
        assert_eq!(admin.ask(&format!("ACL SETUSER {name} on >pw %R~bank:* ~{name}:* +@all")).await, "OK");
        assert_eq!(team.ask(&format!("AUTH {name} pw")).await, "OK");
    }
    [admin, shop, bank]
}

async fn ask(client: &mut Redis, words: &[&str]) -> String {
    client.send(&request(words)).await;
    client.reply().await
}

/// Three of these fit into 1 MiB.
fn script(number: u32) -> String {
    format!("return {number} --{}", "x".repeat(300_000))
}

async fn load(client: &mut Redis, number: u32) -> String {
    ask(client, &["SCRIPT", "LOAD", &script(number)]).await.replace('"', "")
}

async fn exist(client: &mut Redis, hashes: &[String]) -> String {
    client.ask(&format!("SCRIPT EXISTS {}", hashes.join(" "))).await
}

#[test]
fn new_scripts_of_a_team_replace_only_its_own_unused_ones() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let [mut admin, mut shop, mut bank] = connect(&cluster).await;
        assert_eq!(admin.ask("CONFIG SET maxmemory 4000000").await, "OK");
        let mut hashes = Vec::new();
        for number in 0..20 {
            hashes.push(load(&mut shop, number).await);
            match number {
                0 => assert_eq!(load(&mut admin, 0).await, hashes[0]),
                1 => assert_eq!(load(&mut bank, 1).await, hashes[1]),
                _ => assert_eq!(shop.ask(&format!("EVALSHA {} 0", hashes[2])).await, ":2"),
            }
            assert_eq!(ask(&mut shop, &["EVAL", &script(100 + number), "0"]).await, format!(":{}", 100 + number));
        }
        assert_eq!(exist(&mut shop, &hashes).await, format!("[:1 :1 :1 {}:1 :1]", ":0 ".repeat(15)));
        assert_eq!(bank.ask("SET bank:a 1").await, "OK");

        // The last team that needs the room removes a shared script.
        for number in 20..23 {
            load(&mut bank, number).await;
        }
        assert_eq!(exist(&mut shop, &hashes[..3]).await, "[:1 :0 :1]");

        // After a flush, the whole room is free, and a script that is loaded again counts once.
        assert_eq!(admin.ask("SCRIPT FLUSH").await, "OK");
        for number in [0, 1, 2, 2, 2] {
            load(&mut shop, number).await;
        }
        assert_eq!(exist(&mut shop, &hashes[..4]).await, "[:1 :1 :1 :0]");
    });
}

#[test]
fn a_team_cannot_add_libraries_beyond_its_room() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let [mut admin, mut shop, _] = connect(&cluster).await;
        let load = async |client: &mut Redis, name: &str| {
            let code = format!("#!lua name={name}\nredis.register_function('{name}', function() {}\nend)", script(1));
            ask(client, &["FUNCTION", "LOAD", "REPLACE", &code]).await
        };
        for name in ["a", "b", "c"] {
            assert_eq!(load(&mut shop, name).await, format!("{name:?}"));
        }
        let refusal = r#"-OOM the libraries would exceed the 1048576 bytes that the quota of "shop:" allows for code"#;
        assert_eq!(load(&mut shop, "d").await, refusal);
        assert_eq!(shop.ask("FCALL d 0").await, "-ERR Function not found");
        assert_eq!(load(&mut admin, "d").await, r#""d""#);
        // Workers load their library at each start.
        assert_eq!(load(&mut shop, "a").await, r#""a""#);
    });
}
