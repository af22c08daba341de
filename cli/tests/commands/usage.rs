//! Tests the output of `quorate` for help, usage errors and failures that need no cluster. The cases are in `.trycmd`
//! files; `make expectations` regenerates the expected output.

#[test]
fn the_command_line_answers_as_written_down() {
    trycmd::TestCases::new()
        .env("NO_COLOR", "1")
        .env("COLUMNS", "100")
        .env("XDG_CONFIG_HOME", "/nonexistent/quorate-test")
        .env("XDG_STATE_HOME", "/nonexistent/quorate-test")
        .env("QUORATE_SERVER", "127.0.0.1:1")
        .case("tests/cmd/*.trycmd");
}
