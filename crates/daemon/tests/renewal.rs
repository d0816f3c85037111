//! The daemon's own renewal of certificates.

mod common;

use strongroom_cluster::RENEWAL_PERIOD;
use strongroom_crypto::x509::Certificate;

use common::TestHome;

#[test]
fn certificate_is_renewed_once_in_its_last_year() {
    let home = TestHome::new();
    let daemon = home.start();
    let after = |now| {
        daemon.renew_certificates(now);
        Certificate::from_pem(&daemon.certificates("default").unwrap().cluster.unwrap()).unwrap()
    };
    let first = after(0);
    let due = first.not_after() - RENEWAL_PERIOD;
    assert_eq!(after(due - 1), first);
    let second = after(due + 1);
    assert!(second.not_before() <= due && second.not_after() > due + 9 * RENEWAL_PERIOD);
    assert_eq!(second.issuer(), first.issuer());
    assert_eq!(second.public_key_info().unwrap(), first.public_key_info().unwrap());
    assert_eq!(after(due + 2), second);
}
