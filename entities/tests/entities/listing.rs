//! The keys of a kind, in pages.

use chinwag::ErrorKind;
use chinwag_entities::{GroupExt, Keys, Store, store::MemoryStore};
use chinwag_simulation::{GROUP, Simulation};
use serde_json::json;

use crate::{
    bank::{Account, Step::*, accounts, as_it_is, in_bank},
    observed::Released,
    plain::call,
};

async fn pages(mut keys: Keys<Account>) -> Vec<String> {
    let mut pages = Vec::new();
    while let Some(page) = keys.next_page().await.unwrap() {
        pages.push(page.join(" "));
    }
    pages
}

#[test]
fn keys_come_in_full_pages_by_prefix_and_without_deleted_ones() {
    in_bank(as_it_is, async |bank| {
        for key in ["\u{1}", "a", "a/", "a/1", "a/2", "a/3", "a/4", "a/5", "a/é", "a0", "%"] {
            bank.perform(key, [Add(1)]).await.unwrap();
        }
        for key in ["a/1", "a/2", "a/3"] {
            bank.account(key).delete().await.unwrap();
        }
        let kind = bank.net.node(3).group(GROUP).entities::<Account>();
        assert_eq!(pages(kind.keys("")).await, ["\u{1} % a a/ a/4 a/5 a/é a0"]);
        assert_eq!(pages(kind.keys("a/").page_size(2)).await, ["a/ a/4", "a/5 a/é"]);
        assert_eq!(pages(kind.keys("a/").after("a/4")).await, ["a/5 a/é"]);
        assert_eq!(pages(kind.keys("%").after("!")).await, ["%"]);
        assert_eq!(pages(kind.keys("a/").after("b")).await, [""; 0]);
        assert_eq!(kind.keys("\0").next_page().await.unwrap_err().kind, ErrorKind::BadArgument);

        let page = call(&bank, 3, "@keys", json!({"prefix": "a/", "most": 2})).await;
        assert_eq!(page, Ok(json!({"keys": ["a/"], "next": "a/1"})));
        for wrong in [json!({"most": 0}), json!({"most": 1_001}), json!({"prefx": "a"})] {
            assert_eq!(call(&bank, 3, "@keys", wrong).await.unwrap_err().kind, ErrorKind::BadArgument);
        }

        let mut keys = kind.keys("a/").page_size(3);
        keys.next_page().await.unwrap();
        bank.store.set_away(true);
        assert!(keys.next_page().await.unwrap_err().message.contains("it is away"));
        bank.store.set_away(false);
        assert_eq!(pages(keys).await, ["a/é"]);
    });
}

#[test]
fn a_backend_that_cannot_list_says_so() {
    let run = Simulation::realistic(1).nodes(1).run(async |net| {
        let group = net.node(0).group(GROUP);
        accounts(Store::new(Released(MemoryStore::new(1)))).host(&group).await.unwrap();
        let why = group.entities::<Account>().keys("").next_page().await.unwrap_err();
        assert!(why.kind == ErrorKind::Unsupported && why.message.contains("cannot list"), "{why}");
    });
    run.unwrap();
}
