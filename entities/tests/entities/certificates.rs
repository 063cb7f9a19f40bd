//! TLS to PostgreSQL, with `psql` as the judge of what has to work.

use std::{fs, path::Path, process::Command};

use chinwag_entities::Store;

use crate::postgres::Postgres;

fn openssl(folder: &Path, line: &str) {
    let output = Command::new("openssl").args(line.split(' ')).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Makes the authority `root`, certificates that it signs, and `own`, which signs itself. All but `root` have the key `db`.
fn make_certificates(folder: &Path) {
    const NEW: &str = "req -new -nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1";
    const SIGN: &str = "x509 -req -CA root.crt -CAkey root.key -CAcreateserial";
    fs::write(folder.join("names"), "subjectAltName=DNS:db.example\n").unwrap();
    let lines = [
        format!("{NEW} -x509 -subj /CN=authority -keyout root.key -out root.crt"),
        format!("{NEW} -subj /CN=127.0.0.1 -keyout db.key -out db.csr"),
        format!("{SIGN} -in db.csr -out plain.crt"),
        "req -new -key db.key -subj /CN=holder -out holder.csr".to_owned(),
        format!("{SIGN} -in holder.csr -out holder.crt"),
        format!("{SIGN} -in holder.csr -extfile names -out named.crt"),
        "req -new -x509 -key db.key -subj /CN=localhost -out own.crt".to_owned(),
        "pkey -in db.key -aes256 -passout pass:word -out locked.key".to_owned(),
    ];
    for line in &lines {
        openssl(folder, line);
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_url_opens_the_store_exactly_if_psql_connects_with_it() {
    let Some(mut postgres) = Postgres::start().await else { return };
    let folder = tempfile::tempdir().unwrap();
    make_certificates(folder.path());
    let roles = "CREATE ROLE holder LOGIN SUPERUSER; CREATE ROLE secured LOGIN SUPERUSER PASSWORD 'p@ss'; CREATE ROLE clear LOGIN SUPERUSER";
    postgres.client().await.batch_execute(roles).await.unwrap();
    let rules = "hostssl all holder all cert\nhostssl all secured all scram-sha-256\nhostnossl all clear all trust\nhost all test all trust\n";
    let read = |file: &str| fs::read_to_string(folder.path().join(file)).unwrap();
    postgres.put("pg_hba.conf", rules);
    postgres.put("postgresql.auto.conf", "ssl_ca_file = 'root.crt'");
    postgres.put("root.crt", &read("root.crt"));
    postgres.put("server.key", &read("db.key"));

    let of_plain = [
        ("", true),
        ("sslmode=require", true),
        ("sslmode=verify-full&sslrootcert=@/root.crt", true),
        ("sslmode=require&sslrootcert=@/own.crt", false),
        ("user=clear", true),
        ("user=clear&sslmode=require", false),
        ("user=secured&password=p%40ss&sslmode=allow&channel_binding=require", true),
        ("user=secured&password=wrong", false),
        ("user=holder&sslmode=require&sslcert=@/holder.crt&sslkey=@/db.key", true),
        ("user=holder&sslcert=@/holder.crt&sslkey=@/locked.key&sslpassword=word", true),
        ("user=holder&sslmode=require", false),
        ("ssl_max_protocol_version=TLSv1.2&sslsni=0&target_session_attrs=primary&gssencmode=disable", true),
    ];
    let of_named = [
        ("sslmode=verify-ca&sslrootcert=@/root.crt", true),
        ("sslmode=verify-full&sslrootcert=@/root.crt", false),
        ("sslmode=verify-full&sslrootcert=@/root.crt&host=db.example&hostaddr=127.0.0.1", true),
    ];
    let of_own = [
        ("sslmode=verify-full&sslrootcert=@/own.crt&host=localhost", true),
        ("sslmode=verify-full&sslrootcert=@/own.crt", false),
        ("sslmode=verify-ca&sslrootcert=@/root.crt", false),
    ];
    for (certificate, cases) in [("plain.crt", &of_plain[..]), ("named.crt", &of_named), ("own.crt", &of_own)] {
        postgres.put("server.crt", &read(certificate));
        postgres.crash();
        postgres.run().await;
        for (options, works) in cases {
            let url = format!("{}?{}", postgres.url(), options.replace('@', folder.path().to_str().unwrap()));
            let psql = postgres.tool("psql").args([&url, "-Xwc", "SELECT 1"]).output().unwrap();
            let opened = Store::open(&url).await;
            assert_eq!([psql.status.success(), opened.is_ok()], [*works; 2], "{url}: {opened:?} {psql:?}");
        }
    }
}
