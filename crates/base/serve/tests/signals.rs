//! In a process of its own, because a signal reaches all tests of a process.

use std::time::Duration;

use rustix::process::{Signal, getpid, kill_process};
use tokio::sync::oneshot;
use trawl_serve::tasks::Tasks;

#[tokio::test]
async fn sigterm_stops_the_tasks_and_waits_for_them() {
    let mut tasks = Tasks::new().unwrap();
    let (shutdown, (done, finished)) = (tasks.shutdown(), oneshot::channel());
    tasks.spawn("worker", async move {
        shutdown.await;
        tokio::time::sleep(Duration::from_millis(50)).await;
        done.send(()).map_err(|()| "the test ended")
    });
    kill_process(getpid(), Signal::TERM).unwrap();
    tasks.run(Duration::from_secs(5)).await.unwrap();
    finished.await.unwrap();
}
