//! The delays between retries.

use std::time::Duration;

use bosun_proto::Backoff;

#[test]
fn delays_double_up_to_the_longest_until_a_reset() {
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
    assert_eq!([(); 5].map(|()| backoff.next().as_secs()), [1, 2, 4, 5, 5]);
    assert_eq!(
        [0, 1, 2, 3, 4, u32::MAX].map(|failures| backoff.after(failures).as_secs()),
        [0, 1, 2, 4, 5, 5]
    );
    backoff.reset();
    assert_eq!([(); 2].map(|()| backoff.next().as_secs()), [1, 2]);
}
