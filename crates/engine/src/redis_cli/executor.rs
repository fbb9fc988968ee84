//! A minimal single-threaded executor for redis-cli futures.
//!
//! The caller already knows which request a [`LocalTask`] is blocked on, and polls it when the response
//! is ready. No wakers or run queue are needed.

use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

pub(crate) struct LocalTask<'a, T> {
    future: Pin<Box<dyn Future<Output = T> + 'a>>,
}

impl<'a, T> LocalTask<'a, T> {
    pub(crate) fn new(future: impl Future<Output = T> + 'a) -> LocalTask<'a, T> {
        LocalTask { future: Box::pin(future) }
    }

    /// Polls the task once, returning its output if it has finished.
    pub(crate) fn run(&mut self) -> Option<T> {
        match self.future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(output) => Some(output),
            Poll::Pending => None,
        }
    }
}

/// Runs a future that never blocks.
///
/// # Panics
/// Panics if the future returns `Poll::Pending`.
pub fn run_ready<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => panic!("future blocked on a host that should respond immediately"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::future::poll_fn;

    #[test]
    fn task_resumes_after_blocking() {
        let open = Cell::new(false);
        let mut task = LocalTask::new(async {
            poll_fn(|_| if open.get() { Poll::Ready(()) } else { Poll::Pending }).await;
            7
        });
        assert_eq!(task.run(), None);
        open.set(true);
        assert_eq!(task.run(), Some(7));
    }

    #[test]
    fn ready_future_completes_immediately() {
        assert_eq!(run_ready(async { 1 + 1 }), 2);
    }
}
