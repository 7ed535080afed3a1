//! libsql: the remote client, on which those for Python, PHP and others stand.
use std::cell::Cell;
use std::env::var;
use std::process::exit;

use libsql::{params, Builder, Connection, TransactionBehavior, Value};

mod retry {
    include!("../retry.rs"); // extracted from the manual
}

const TEXT: &str = "žluťoučký 漢字 🦀 'quoted' \"twice\" \\ \n end";

type Outcome = Result<(), Box<dyn std::error::Error>>;

async fn connect(address: &str, token: &str) -> Result<Connection, libsql::Error> {
    Builder::new_remote(format!("http://{address}"), token.to_owned()).build().await?.connect()
}

async fn number(c: &Connection, sql: &str) -> Result<i64, Box<dyn std::error::Error>> {
    let mut rows = c.query(sql, ()).await?;
    Ok(rows.next().await?.ok_or("no row")?.get::<i64>(0)?)
}

fn has<T>(result: Result<T, libsql::Error>, text: &str) {
    let error = result.err().expect("an error was expected").to_string();
    assert!(error.contains(text), "{error}");
}

async fn execute_and_types(address: &str) -> Outcome {
    let c = connect(address, "").await?;
    c.execute("DROP TABLE IF EXISTS kinds", ()).await?;
    c.execute("CREATE TABLE kinds(i INTEGER, f REAL, t TEXT, b BLOB, n)", ()).await?;
    let blob: Vec<u8> = (0..=255).collect();
    let done = c
        .execute("INSERT INTO kinds VALUES(?, ?, ?, ?, NULL)", params![i64::MAX, 0.1, TEXT, blob.clone()])
        .await?;
    assert_eq!((done, c.last_insert_rowid()), (1, 1));
    let mut rows = c.query("SELECT * FROM kinds WHERE t=:t", libsql::named_params! {":t": TEXT}).await?;
    let row = rows.next().await?.expect("a row");
    assert_eq!(row.get::<i64>(0)?, i64::MAX);
    assert_eq!(row.get::<f64>(1)?, 0.1);
    assert_eq!(row.get::<String>(2)?, TEXT);
    assert_eq!(row.get::<Vec<u8>>(3)?, blob);
    assert_eq!(row.get_value(4)?, Value::Null);
    assert!(rows.next().await?.is_none());
    Ok(())
}

async fn transactions(address: &str) -> Outcome {
    let c = connect(address, "").await?;
    let other = connect(address, "").await?;
    c.execute_batch("DROP TABLE IF EXISTS tx; CREATE TABLE tx(v); INSERT INTO tx VALUES(1)").await?;
    for behavior in [TransactionBehavior::Immediate, TransactionBehavior::Deferred] {
        let tx = c.transaction_with_behavior(behavior).await?;
        let before = number(&tx, "SELECT sum(v) FROM tx").await?;
        tx.execute("INSERT INTO tx VALUES(?)", params![before]).await?;
        assert_eq!(number(&tx, "SELECT sum(v) FROM tx").await?, 2 * before);
        assert_eq!(number(&other, "SELECT sum(v) FROM tx").await?, before);
        tx.commit().await?;
        assert_eq!(number(&other, "SELECT sum(v) FROM tx").await?, 2 * before);
    }
    let tx = c.transaction().await?;
    tx.execute("DELETE FROM tx", ()).await?;
    tx.rollback().await?;
    assert_eq!(number(&c, "SELECT count(*) FROM tx").await?, 3);
    let tx = c.transaction_with_behavior(TransactionBehavior::ReadOnly).await?;
    assert_eq!(number(&tx, "SELECT count(*) FROM tx").await?, 3);
    has(tx.execute("DELETE FROM tx", ()).await, "");
    tx.rollback().await?;
    assert_eq!(number(&c, "SELECT count(*) FROM tx").await?, 3);
    Ok(())
}

async fn errors(address: &str) -> Outcome {
    let c = connect(address, "").await?;
    has(c.query("SELECT * FROM nowhere", ()).await, "no such table: nowhere");
    c.execute_batch("DROP TABLE IF EXISTS e; CREATE TABLE e(v UNIQUE); INSERT INTO e VALUES(1)").await?;
    has(c.execute("INSERT INTO e VALUES(1)", ()).await, "UNIQUE constraint failed: e.v");
    assert_eq!(number(&c, "SELECT count (*) FROM e").await?, 1);
    Ok(())
}

/// Workers increment one counter. Their first attempts all write before any commits, which the write lock would not
/// allow, so all but one of those must conflict.
async fn concurrent_transactions(address: &str) -> Outcome {
    const WORKERS: i64 = 3;
    const ROUNDS: i64 = 10;
    let db = Builder::new_remote(format!("http://{address}"), String::new()).build().await?;
    let c = db.connect()?;
    c.execute_batch("DROP TABLE IF EXISTS contended; CREATE TABLE contended(n); INSERT INTO contended VALUES(0)")
        .await?;
    let (attempts, all_have_written) = (&Cell::new(0), &tokio::sync::Barrier::new(WORKERS as usize));
    let increment = |c: Connection| async move {
        let first = attempts.replace(attempts.get() + 1) < WORKERS;
        let n: i64 = c.query("SELECT n FROM contended", ()).await?.next().await?.expect("a row").get(0)?;
        c.execute("UPDATE contended SET n = ?", [n + 1]).await?;
        if first {
            all_have_written.wait().await;
        }
        Ok(())
    };
    let worker = || async {
        for _ in 0..ROUNDS {
            retry::transact(&db, increment).await?;
        }
        libsql::Result::Ok(())
    };
    tokio::try_join!(worker(), worker(), worker())?;
    assert_eq!(number(&c, "SELECT n FROM contended").await?, WORKERS * ROUNDS);
    assert!(attempts.get() >= WORKERS * ROUNDS + WORKERS - 1);
    Ok(())
}

async fn auth(address: &str) -> Outcome {
    let c = connect(address, "YXBwOnB3LWFwcA==").await?; // app:pw-app
    c.execute_batch("DROP TABLE IF EXISTS rs; CREATE TABLE rs(v)").await?;
    assert!(connect(address, "").await?.query("SELECT * FROM rs", ()).await.is_err());
    Ok(())
}

fn report(name: &str, outcome: Outcome) -> bool {
    match &outcome {
        Ok(()) => println!("ok   {name}"),
        Err(error) => println!("FAIL {name}: {error}"),
    }
    outcome.is_ok()
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let mut all = true;
    for (place, variable) in [("single", "RQ_SINGLE"), ("follower", "RQ_FOLLOWER")] {
        let address = var(variable).unwrap();
        all &= report(&format!("execute_and_types at a {place}"), execute_and_types(&address).await);
        all &= report(&format!("transactions at a {place}"), transactions(&address).await);
        all &= report(&format!("errors at a {place}"), errors(&address).await);
        if var("RQ_RECORDS").is_err() {
            all &= report(&format!("concurrent_transactions at a {place}"), concurrent_transactions(&address).await);
        }
    }
    all &= report("auth", auth(&var("RQ_AUTH").unwrap()).await);
    exit(if all { 0 } else { 1 });
}
