//! A no-op replacement for the crate of the same name, which provides `#[tracing::instrument]`.
//!
//! openraft puts that attribute on most of its functions. Even if its span is disabled, an async function then builds
//! a second future and copies it on each call, which takes CPU time and makes the tasks of each replica larger.
//!
//! Events and explicit spans are not affected. Quorate's own crates do not use the attribute.

use proc_macro::TokenStream;

/// Returns the function unchanged.
#[proc_macro_attribute]
pub fn instrument(_: TokenStream, function: TokenStream) -> TokenStream {
    function
}
