#![expect(clippy::unwrap_used, reason = "tests")]

use quorate_cluster_config::{ScramHash, Verifier};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use ring::pbkdf2;

use super::{verifier::of_salt, *};

const HASHES: [ScramHash; 2] = [ScramHash::Sha256, ScramHash::Sha512];

fn secret(text: &str) -> Secret {
    Secret::parse(text).unwrap()
}

/// Runs a whole login; `between` may change each of the four messages in flight.
fn log_in(
    client: ScramClient,
    verifier: impl FnOnce(&str) -> Verifier,
    binding: Option<&[u8]>,
    mut between: impl FnMut(usize, String) -> Vec<u8>,
) -> Result<(), ScramError> {
    let first = ClientFirst::read(&between(0, client.first()), binding)?;
    let verifier = verifier(first.name());
    let (challenge, waiting) = first.challenge(verifier);
    let (proof, expected) = client.prove(&between(1, challenge))?;
    let last = waiting.check(&between(2, proof))?;
    expected.check(&between(3, last))
}

fn unchanged(_: usize, message: String) -> Vec<u8> {
    message.into_bytes()
}

/// Takes the example's part of the node, and returns what both sides say after the challenge.
fn example(hash: ScramHash) -> (String, String) {
    let client = ScramClient::with_nonce(hash, "user", secret("pencil"), None, "rOprNGfwEbeRWgbNEkqO".to_owned());
    assert_eq!(client.first(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
    let salt = message::of_base64("W22ZaJ0SNY7soEsUEjb6gQ==", "").unwrap();
    let first = ClientFirst::read(client.first().as_bytes(), None).unwrap();
    let (challenge, waiting) =
        first.challenge_with(of_salt(hash, "pencil", &salt, 4_096), "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0");
    assert_eq!(challenge, "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
    let (proof, expected) = client.prove(challenge.as_bytes()).unwrap();
    let last = waiting.check(proof.as_bytes()).unwrap();
    expected.check(last.as_bytes()).unwrap();
    (proof, last)
}

#[test]
fn the_example_of_rfc_7677() {
    let (proof, last) = example(ScramHash::Sha256);
    assert_eq!(
        proof,
        "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
    );
    assert_eq!(last, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
}

#[test]
fn the_same_example_with_sha_512_as_python_computes_it() {
    let (proof, last) = example(ScramHash::Sha512);
    let expected = "gMGXRcevScNtxZ6/8lQYpGtnsNAc3mGcmNomv+xnoOMw+3R2xNJdMNnzMlTN8PPC6wdp6dybEmDYXYTxwnYPJQ==";
    assert!(proof.ends_with(&format!(",p={expected}")), "{proof}");
    assert_eq!(last, "v=ZQnYEgWQMFmmsM8aQMF0nDDCy/AgCzkwk8CmMZYcMg0vSVlKDanekLtifDSeVGT4+5ZxXnJq199RVG2rR7N7Zw==");
}

#[test]
fn both_sides_agree_on_every_name_and_secret_with_and_without_tls() {
    let mut random = StdRng::seed_from_u64(7);
    for round in 0..40 {
        let mut text = |characters: &[u8]| -> String {
            let size = random.random_range(1..40);
            (0..size).map(|_| char::from(characters[random.random_range(0..characters.len())])).collect()
        };
        let printable: Vec<u8> = (b' '..=b'~').collect();
        let name = text(b"ab/=,-.23CD");
        let chosen = text(&printable);
        let hash = HASHES[round % 2];
        let exported = [round as u8; 32];
        let binding = (round % 3 == 0).then_some(&exported[..]);
        let client = ScramClient::new(hash, &name, secret(&chosen), binding);
        let found = |asked: &str| {
            assert_eq!(asked, name);
            verifier(hash, &chosen, 4_096)
        };
        assert_eq!(log_in(client, found, binding, unchanged), Ok(()), "{name:?} {chosen:?}");
    }
}

#[test]
fn a_wrong_secret_and_an_unknown_name_are_refused_alike() {
    for hash in HASHES {
        let client = || ScramClient::new(hash, "anna", secret("wrong"), None);
        let wrong = log_in(client(), |_| verifier(hash, "right", 4_096), None, unchanged);
        let unknown = log_in(client(), |name| decoy(hash, b"key", name), None, unchanged);
        assert_eq!((wrong, unknown), (Err(ScramError::WrongSecret), Err(ScramError::WrongSecret)));
    }
}

#[test]
fn a_name_that_nobody_has_looks_as_one_that_somebody_has() {
    for hash in HASHES {
        let real = verifier(hash, "x", 4_096);
        let made_up = decoy(hash, b"key", "anna");
        let sizes = |of: &Verifier| (of.salt.len(), of.stored_key.len(), of.server_key.len());
        assert_eq!(sizes(&real), sizes(&made_up));
        assert!(decoy(hash, b"key", "anna") == made_up, "another salt each time would tell");
        assert!(decoy(hash, b"key", "bert").salt != made_up.salt);
        assert!(decoy(hash, b"other", "anna").salt != made_up.salt, "others could compute it");
        let iterations = |name: String| decoy(hash, b"key", &name).iterations;
        let chosen = (0..100).filter(|number| iterations(format!("user-{number}")) == ITERATIONS_CHOSEN).count();
        assert!((20..80).contains(&chosen), "{chosen} of 100 look chosen");
        assert!((0..100).all(|number| iterations(format!("anna/{number}")) == ITERATIONS_GENERATED));
    }
}

#[test]
fn a_secret_that_is_sent_as_it_is_is_checked_with_the_same_verifier() {
    for hash in HASHES {
        let kept = verifier(hash, "right", 1);
        assert_eq!(kept.iterations, 4_096, "clients refuse fewer");
        assert!(is_secret_of("right", &kept));
        assert!(!is_secret_of("wrong", &kept) && !is_secret_of("", &kept));
        assert!(!is_secret_of("right", &decoy(hash, b"key", "anna")));
    }
}

#[test]
fn a_secret_that_was_hashed_elsewhere_has_the_same_verifier() {
    let salt = b"salt of 16 bytes";
    let rounds = std::num::NonZeroU32::new(4_096).unwrap();
    for (hash, algorithm, size) in
        [(HASHES[0], pbkdf2::PBKDF2_HMAC_SHA256, 32), (HASHES[1], pbkdf2::PBKDF2_HMAC_SHA512, 64)]
    {
        let mut salted = vec![0; size];
        pbkdf2::derive(algorithm, rounds, salt, b"right", &mut salted);
        assert!(verifier_of_salted(hash, &salted, salt, 4_096) == of_salt(hash, "right", salt, 4_096));
    }
}

#[test]
fn a_proof_for_an_earlier_challenge_is_refused() {
    let hash = ScramHash::Sha256;
    let kept = verifier(ScramHash::Sha256, "right", 4_096);
    let client = ScramClient::new(hash, "anna", secret("right"), None);
    let first = || ClientFirst::read(client.first().as_bytes(), None).unwrap();
    let (earlier, _) = first().challenge(kept.clone());
    let (_, waiting) = first().challenge(kept.clone());
    let (proof, _) = client.prove(earlier.as_bytes()).unwrap();
    assert!(matches!(waiting.check(proof.as_bytes()), Err(ScramError::Malformed(_))));
}

#[test]
fn the_final_message_of_older_librdkafka_is_accepted() {
    // As kcat 1.7.1 sends it: its own part of the nonce comes twice.
    let hash = ScramHash::Sha256;
    let keys = primitives::Keys::derive(hash, "right", b"salt of 16 bytes", 4_096);
    let first = ClientFirst::read(b"n,,n=anna,r=abc", None).unwrap();
    let (challenge, waiting) = first.challenge_with(of_salt(hash, "right", b"salt of 16 bytes", 4_096), "XYZ");
    let without_proof = "c=biws,r=abcabcXYZ";
    let exchange = format!("n=anna,r=abc,{challenge},{without_proof}");
    let signature = primitives::mac(hash, &primitives::hash(hash, &keys.client), exchange.as_bytes());
    let proof = message::base64(&primitives::xor(&keys.client, &signature));
    assert!(waiting.check(format!("{without_proof},p={proof}").as_bytes()).is_ok());
}

#[test]
fn a_login_counts_only_on_the_connection_it_was_made_for() {
    let hash = ScramHash::Sha256;
    let mine = [1; 32];
    for (client, node) in [(Some(&mine[..]), Some(&[2; 32][..])), (None, Some(&mine[..])), (Some(&mine[..]), None)] {
        let begun = ScramClient::new(hash, "anna", secret("right"), client);
        let refused = log_in(begun, |_| verifier(hash, "right", 4_096), node, unchanged);
        assert_eq!(refused, Err(ScramError::Binding), "{client:?} {node:?}");
    }
    // A man in the middle claims that the client does not support channel binding.
    let begun = ScramClient::new(hash, "anna", secret("right"), Some(&mine));
    let stripped = |step, message: String| match step {
        0 => message.replace("p=tls-exporter,,", "n,,").into_bytes(),
        _ => message.into_bytes(),
    };
    assert_eq!(log_in(begun, |_| verifier(hash, "right", 4_096), None, stripped), Err(ScramError::Binding));
}

#[test]
fn a_node_that_does_not_know_the_verifier_is_recognised() {
    let hash = ScramHash::Sha256;
    let client = ScramClient::new(hash, "anna", secret("right"), None);
    let mut kept = verifier(hash, "right", 4_096);
    kept.server_key = vec![0; 32];
    assert_eq!(log_in(client, |_| kept, None, unchanged), Err(ScramError::FalseNode));
}

#[test]
fn a_client_does_not_work_for_a_strange_node() {
    let client = || ScramClient::with_nonce(ScramHash::Sha256, "anna", secret("right"), None, "abc".to_owned());
    let refused = |challenge: &str| client().prove(challenge.as_bytes()).err();
    assert_eq!(refused("r=abcd,s=AAAA,i=4095"), Some(ScramError::Iterations(4_095)));
    assert_eq!(refused("r=abcd,s=AAAA,i=4000000000"), Some(ScramError::Iterations(4_000_000_000)));
    assert_eq!(refused("m=x,r=abcd,s=AAAA,i=4096"), Some(ScramError::Extension));
    assert_eq!(refused("e=invalid-proof"), Some(ScramError::WrongSecret));
    for malformed in
        ["", "r=abc,s=AAAA,i=4096", "r=xbcd,s=AAAA,i=4096", "r=abcd,s=!,i=4096", "r=abcd,s=AAAA,i=-1", "r=abcd"]
    {
        assert!(matches!(refused(malformed), Some(ScramError::Malformed(_))), "{malformed:?}");
    }
}

#[test]
fn first_messages_are_read_as_rfc_5802_wants_it() {
    let read = |message: &str| ClientFirst::read(message.as_bytes(), None).map(|first| first.name().to_owned());
    assert_eq!(read("n,,n=anna/ci,r=abc").unwrap(), "anna/ci");
    assert_eq!(read("y,,n=a=2Cb=3D,r=abc,future=1").unwrap(), "a,b=");
    assert_eq!(read("n,a=anna,n=anna,r=abc").unwrap(), "anna");
    assert_eq!(read("n,,m=x,n=anna,r=abc"), Err(ScramError::Extension));
    assert_eq!(read("p=tls-unique,,n=anna,r=abc"), Err(ScramError::Binding));
    for malformed in [
        "",
        "n",
        "n,",
        "n,,",
        "x,,n=anna,r=abc",
        "n,a=bert,n=anna,r=abc",
        "n,bert,n=anna,r=abc",
        "n,,n=,r=abc",
        "n,,n=anna",
        "n,,n=anna,r=",
        "n,,n=anna,r=a b",
        "n,,n=a=2cb,r=abc",
        "n,,n=a=,r=abc",
        "n,,r=abc,n=anna",
    ] {
        assert!(matches!(read(malformed), Err(ScramError::Malformed(_))), "{malformed:?}");
    }
    let long = format!("n,,n={},r=abc", "a".repeat(5_000));
    assert!(matches!(read(&long), Err(ScramError::Malformed(_))));
}

#[test]
fn whatever_is_changed_on_the_way_ends_the_login() {
    let hash = ScramHash::Sha256;
    let kept = verifier(hash, "right", 4_096);
    let mut random = StdRng::seed_from_u64(11);
    for round in 0..400 {
        let step = round % 4;
        let client = ScramClient::new(hash, "anna", secret("right"), Some(&[7; 32]));
        let mut before = Vec::new();
        let mut after = Vec::new();
        let damage = |at, message: String| {
            let mut message = message.into_bytes();
            if at == step {
                before.clone_from(&message);
                let position = random.random_range(0..message.len());
                match random.random_range(0..3) {
                    0 => message[position] ^= 1 << random.random_range(0..8),
                    1 => message.truncate(position),
                    _ => message.insert(position, random.random()),
                }
                after.clone_from(&message);
            }
            message
        };
        let ended = log_in(client, |_| kept.clone(), Some(&[7; 32]), damage);
        assert!(ended.is_err(), "{:?} became {:?}", String::from_utf8_lossy(&before), String::from_utf8_lossy(&after));
    }
}
