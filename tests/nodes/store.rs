//! The service `store`: values in files of a folder that the node's owner chose.

use std::path::Path;

use chinwag::{CallError, ErrorKind, Gid, Node, NodeAddr, Value, protocol::value::Function};

use crate::support::{PATIENCE, folder::Folder, object, process::PROGRAM};

async fn node(folder: &Path, port: u16) -> Node {
    Node::builder().port(port).store(folder).program(PROGRAM).start().await.unwrap()
}

async fn call(node: &Node, method: &str, arguments: Vec<Value>) -> Result<Value, CallError> {
    node.call(Gid::local(), "store", method, arguments).await.map(chinwag::Answer::into_value)
}

#[tokio::test]
async fn values_are_kept_by_key_and_group_and_outlive_their_node() {
    let folder = Folder::new("store");
    let first = node(&folder.0, 0).await;
    let place = |key: Value, gid: &str| object([("key", key), ("gid", gid.into())]);
    let user = object([("first", "Josiah".into()), ("greet", Value::Function(Function::new("() => 'hi'")))]);
    assert_eq!(call(&first, "put", vec![user.clone(), "jcb".into()]).await, Ok(user.clone()));
    assert_eq!(call(&first, "put", vec![7.into(), place("jcb".into(), "g")]).await, Ok(7.into()));
    // the key of a value that is put without one is its identifier
    let id = chinwag::protocol::identity::id(&user);
    call(&first, "put", vec![user.clone(), Value::Null]).await.unwrap();
    assert_eq!(call(&first, "get", vec![id.as_str().into()]).await, Ok(user.clone()));
    let list = |numbers: &[i32]| Value::from(numbers.iter().map(|number| Value::from(*number)).collect::<Vec<_>>());
    for (more, all) in [(1.into(), &[1][..]), (list(&[2, 3]), &[1, 2, 3]), (4.into(), &[1, 2, 3, 4])] {
        assert_eq!(call(&first, "append", vec![more, "list".into()]).await, Ok(list(all)));
    }
    let port = first.addr().port();
    first.stop().await;

    let again = node(&folder.0, port).await;
    assert_eq!(call(&again, "get", vec!["jcb".into()]).await, Ok(user));
    let load = again.status().load().await.unwrap();
    let files = std::fs::read_dir(folder.0.join(again.nid().to_string())).unwrap();
    let bytes = files.map(|file| file.unwrap().metadata().unwrap().len()).sum();
    assert_eq!((load["store.values"].held, load["store.fileBytes"].held), (4, bytes));
    assert_eq!(call(&again, "get", vec![place("jcb".into(), "g")]).await, Ok(7.into()));
    let keys = |keys: &[&str]| Ok(Value::from(keys.iter().map(|key| Value::from(*key)).collect::<Vec<_>>()));
    assert_eq!(call(&again, "get", vec![Value::Null]).await, keys(&[&id, "jcb", "list"]));
    assert_eq!(call(&again, "get", vec![place(Value::Null, "g")]).await, keys(&["jcb"]));
    assert_eq!(call(&again, "del", vec![place("jcb".into(), "g")]).await, Ok(7.into()));
    for method in ["get", "del"] {
        let error = call(&again, method, vec![place("jcb".into(), "g")]).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::NotFound);
        assert!(error.message.contains("\"jcb\" in group g"), "{error}");
    }
    assert_eq!(call(&again, "put", vec![1.into(), 5.into()]).await.unwrap_err().kind, ErrorKind::BadArgument);
    again.stop().await;
}

#[tokio::test]
async fn spawned_nodes_store_too_and_other_nodes_have_no_store() {
    let folder = Folder::new("spawned");
    let parent = node(&folder.0, 0).await;
    let born = parent.with_deadline(PATIENCE).status().spawn(NodeAddr::new("127.0.0.1", 0)).await.unwrap();
    let on_child = async |method: &str, arguments: Vec<Value>| {
        parent.call_on(&born, chinwag::Call::new(Gid::local(), "store", method, arguments)).await
    };
    on_child("put", vec!["its own".into(), "key".into()]).await.unwrap();
    assert_eq!(call(&parent, "get", vec!["key".into()]).await.unwrap_err().kind, ErrorKind::NotFound);
    assert_eq!(std::fs::read_dir(&folder.0).unwrap().count(), 2, "each node has a folder of its own");
    parent.call_on(&born, chinwag::Call::new(Gid::local(), "status", "stop", vec![])).await.unwrap();
    parent.stop().await;

    let plain = Node::builder().port(0).start().await.unwrap();
    assert_eq!(call(&plain, "get", vec![Value::Null]).await.unwrap_err().kind, ErrorKind::UnknownService);
    plain.stop().await;
    // a folder that cannot be is reported before anything starts
    let file = folder.0.join("file");
    std::fs::write(&file, "").unwrap();
    let error = Node::builder().port(0).store(&file).start().await.unwrap_err();
    assert!(error.to_string().contains(&file.display().to_string()), "{error}");
}
