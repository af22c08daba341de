//! Users change their own passwords, without an administrator.

use quorate::{ErrorCode, LoginName, Secret};

use crate::secured_cluster::{Closed, log_in};

#[tokio::test(flavor = "multi_thread")]
async fn who_has_logged_in_with_a_password_may_change_it_and_a_token_may_not() {
    let closed = Closed::start(3).await;
    let first = closed.user("bob", &[]).await;
    let second = Secret::parse("correct horse").unwrap();
    let bob = log_in(&closed.addresses, "bob", &first).await.unwrap();
    bob.change_own_password(Some(&second)).await.unwrap();
    let bob = log_in(&closed.addresses, "bob", &second).await.unwrap();
    // A client that is rejected by one node tries the others.
    closed.until_all_know(&bob).await;
    let refused = log_in(&closed.addresses, "bob", &first).await.err().unwrap();
    assert_eq!(refused.code(), Some(ErrorCode::NotAuthenticated), "{refused}");

    let (token, secret) = closed.token("bob/ci", None).await;
    let program = log_in(&closed.addresses, &token.to_string(), &secret).await.unwrap();
    let refused = program.change_own_password(None).await.err().unwrap();
    assert!(refused.to_string().contains("instead of a token"), "{refused}");
    let third = bob.change_own_password(None).await.unwrap();
    let bob = log_in(&closed.addresses, "bob", &third).await.unwrap();
    assert_eq!(bob.security().await.unwrap().logged_in_as, Some(LoginName::parse("bob").unwrap()));
}
