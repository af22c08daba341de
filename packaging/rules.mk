# The release artifacts and their checks. Included by the Makefile.

.PHONY: release cross-tools emulated packaging installed from-git sdk-packages

# docs/operations/install.md describes the artifacts. Build on Debian 12: binaries built there also run on older systems.
release:
	@packaging/release.sh "$(TARGET)"

# For Debian 12, as root.
cross-tools:
	@packaging/cross_tools.sh

# Runs the arm64 output of `make release` on x86-64.
emulated:
	@packaging/emulated_check.sh dist "$(TARGET)"

packaging: programs
	@packaging/tools.sh "$(TARGET)/packaging"
	@packaging/check.sh "$(BIN)" "$(TARGET)"

# Installs the output of `make release` on separate, fresh systems. Requires root.
installed:
	@{ command -v debootstrap && command -v systemd-nspawn; } >/dev/null || { apt-get update -qq && apt-get install -y -qq debootstrap systemd-container; }
	@packaging/system_check.sh dist "$(TARGET)/packaging"

from-git: programs
	@packaging/git_check.sh "$(TARGET)"

sdk-packages: programs
	@packaging/sdk_check.sh "$(BIN)" "$(TARGET)"
