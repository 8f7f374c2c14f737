//! Requests to stop: SIGINT and SIGTERM, once and again.

use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::Instant;

/// A signal this soon after another one is the same request: supervisors and terminals often send two.
const SAME_REQUEST: Duration = Duration::from_millis(500);

/// Receives SIGINT and SIGTERM from its creation on. Clones receive the same signals.
#[derive(Clone, Debug)]
pub struct Stop(watch::Receiver<u32>);

impl Stop {
    /// Begins to listen; from here on the signals no longer end the process by themselves.
    pub fn listen() -> Self {
        let (sender, receiver) = watch::channel(0);
        let interrupt = signal(SignalKind::interrupt());
        let terminate = signal(SignalKind::terminate());
        // Without a runtime's signal driver the defaults stay in force: the process ends at the first signal.
        if let (Ok(mut interrupt), Ok(mut terminate)) = (interrupt, terminate) {
            bosun_host::spawn(async move {
                let mut last: Option<Instant> = None;
                loop {
                    let _ = tokio::select! {
                        heard = interrupt.recv() => heard,
                        heard = terminate.recv() => heard,
                    };
                    let now = Instant::now();
                    if last
                        .replace(now)
                        .is_none_or(|last| now.duration_since(last) > SAME_REQUEST)
                    {
                        sender.send_modify(|requests| *requests += 1);
                    }
                }
            });
        }
        Self(receiver)
    }

    /// Waits for the first request to stop.
    pub async fn requested(&self) {
        self.reached(1).await;
    }

    /// Waits for the second request.
    pub async fn requested_again(&self) {
        self.reached(2).await;
    }

    async fn reached(&self, requests: u32) {
        if self.0.clone().wait_for(|count| *count >= requests).await.is_err() {
            // Without the signal handlers, there are no requests.
            std::future::pending::<()>().await;
        }
    }
}

/// Waits for SIGHUP, which comes when the terminal is closed. From the first poll on, it no longer ends the process by itself.
pub async fn hung_up() {
    match signal(SignalKind::hangup()) {
        Ok(mut hangup) => hangup.recv().await.unwrap_or_default(),
        Err(_) => std::future::pending().await,
    }
}
