//! Reads stdin or a file in chunks of text. Runs on its own thread, because a read that blocks on a terminal must not
//! delay deliveries or process exit.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use bytes::{Buf, BytesMut};
use quorate_cluster_config::{Encoding, Foreign, Utf16Decoder};
use tokio::sync::mpsc;

use crate::error::Failure;
use crate::output::shell_quoted;

const CHUNK_BYTES: usize = 64 * 1024;
/// Chunks read ahead.
const CHUNKS_MAX: usize = 8;

/// A stream of chunks from a file or stdin.
#[derive(Debug)]
pub(super) struct Input {
    name: String,
    chunks: mpsc::Receiver<Result<BytesMut, Failure>>,
}

impl Input {
    /// Opens the file and begins to read; without a path or with `-`, reads stdin. Unless `raw` is set, the encoding of
    /// the text is detected from its first bytes.
    pub(super) fn open(path: Option<&Path>, raw: bool) -> Result<Self, Failure> {
        let (name, file) = match path.filter(|path| *path != Path::new("-")) {
            None => ("stdin".to_owned(), None),
            Some(path) => {
                let name = path.display().to_string();
                let file = File::open(path).map_err(|error| unreadable(&name, &error))?;
                (name, Some(file))
            }
        };
        let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
        let reader = Reader { name: name.clone(), is_file: file.is_some(), chunks: sender };
        let read = move || match file {
            Some(file) => reader.run(file, raw),
            None => reader.run(io::stdin().lock(), raw),
        };
        std::thread::Builder::new()
            .name("input".to_owned())
            .spawn(read)
            .map_err(|error| Failure::message(format!("cannot start a thread, {error}, check the process limit")))?;
        Ok(Self { name, chunks })
    }

    /// The file's name, or `stdin`.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// The next chunk, or `None` at the end. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<BytesMut>, Failure> {
        self.chunks.recv().await.transpose()
    }
}

fn unreadable(name: &str, error: &io::Error) -> Failure {
    Failure::message(format!("cannot read {name}, {error}, check the file"))
}

/// The state of the reading thread.
struct Reader {
    name: String,
    is_file: bool,
    chunks: mpsc::Sender<Result<BytesMut, Failure>>,
}

impl Reader {
    fn run(&self, source: impl Read, raw: bool) {
        if let Err(failure) = self.read(source, raw) {
            // The receiver is gone if the command has ended.
            let _ = self.chunks.blocking_send(Err(failure));
        }
    }

    fn read(&self, mut source: impl Read, raw: bool) -> Result<(), Failure> {
        let mut start = self.chunk(&mut source)?;
        // After its end, a terminal must not be read again: the read would wait for more input.
        let mut ended = start.is_empty();
        let encoding = loop {
            if let Some(encoding) = if raw { Some(Encoding::Unmarked) } else { Encoding::of(&start, ended) } {
                break encoding;
            }
            let chunk = self.chunk(&mut source)?;
            ended = chunk.is_empty();
            start.extend_from_slice(&chunk);
        };
        start.advance(encoding.mark_bytes());
        let mut decoder = match encoding {
            Encoding::Unmarked | Encoding::Utf8 => None,
            Encoding::Utf16 { big_endian } => Some(Utf16Decoder::new(big_endian)),
            Encoding::Foreign(foreign) => return Err(self.foreign(foreign)),
        };
        let broken = |_| {
            let name = &self.name;
            Failure::message(format!("{name} looks like UTF-16 but is not valid UTF-16, save it as UTF-8 or use --raw"))
        };
        let mut chunk = start;
        loop {
            let text = match &mut decoder {
                Some(decoder) => BytesMut::from(decoder.decode(&chunk).map_err(broken)?.as_str()),
                None => chunk,
            };
            if !text.is_empty() && self.chunks.blocking_send(Ok(text)).is_err() {
                return Ok(());
            }
            chunk = if ended { BytesMut::new() } else { self.chunk(&mut source)? };
            if chunk.is_empty() {
                return decoder.map_or(Ok(()), |decoder| decoder.finish().map_err(broken));
            }
        }
    }

    /// The next bytes; empty at the end.
    fn chunk(&self, source: &mut impl Read) -> Result<BytesMut, Failure> {
        let mut chunk = BytesMut::zeroed(CHUNK_BYTES);
        loop {
            match source.read(&mut chunk) {
                Ok(length) => {
                    chunk.truncate(length);
                    return Ok(chunk);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(unreadable(&self.name, &error)),
            }
        }
    }

    fn foreign(&self, Foreign { is, filter }: Foreign) -> Failure {
        let name = &self.name;
        let source =
            if self.is_file { format!("{filter} < {}", shell_quoted(name)) } else { format!("… | {filter}") };
        Failure::message(format!(
            "{name} is {is}, not text, use `{source} | quorate produce …`, or --raw to send the bytes unchanged"
        ))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    async fn read(content: &[u8], raw: bool) -> Result<Vec<u8>, String> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("in put");
        std::fs::write(&path, content).unwrap();
        let mut input = Input::open(Some(&path), raw).unwrap();
        let mut read = Vec::new();
        while let Some(chunk) = input.next().await.map_err(|failure| failure.to_string())? {
            read.extend_from_slice(&chunk);
        }
        Ok(read)
    }

    #[tokio::test]
    async fn a_file_arrives_whole_and_in_order() {
        let content: Vec<u8> = (0..CHUNK_BYTES * 3 + 7).map(|index| (index % 251) as u8).collect();
        for raw in [false, true] {
            assert!(read(&content, raw).await.as_ref() == Ok(&content));
            assert_eq!(read(b"", raw).await, Ok(vec![]));
        }
    }

    #[tokio::test]
    async fn text_is_the_same_however_it_was_saved_and_raw_keeps_the_bytes() {
        let text = "é€𝄞\r\n".repeat(CHUNK_BYTES / 8);
        let utf16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [format!("\u{feff}{text}").into_bytes(), utf16] {
            assert!(read(&bytes, false).await == Ok(text.clone().into_bytes()));
            assert!(read(&bytes, true).await == Ok(bytes));
        }
        let half = read(b"\xff\xfea", false).await.unwrap_err();
        assert!(half.contains("looks like UTF-16 but is not valid UTF-16"), "{half}");
    }

    #[tokio::test]
    async fn what_is_no_text_is_refused_with_the_command_that_converts_it() {
        let gzip = b"\x1f\x8b\x08\0\n\n";
        let refused = read(gzip, false).await.unwrap_err();
        assert!(refused.contains("is compressed with gzip, not text, use `gunzip -c < '/"), "{refused}");
        assert_eq!(read(gzip, true).await, Ok(gzip.to_vec()));
        assert_eq!(shell_quoted("a/b.gz"), "a/b.gz");
        assert_eq!(shell_quoted("it's"), r"'it'\''s'");
    }

    #[tokio::test]
    async fn what_cannot_be_read_is_named() {
        let missing = Input::open(Some(Path::new("/nowhere/input")), false).unwrap_err().to_string();
        assert!(missing.starts_with("cannot read /nowhere/input"), "{missing}");
        let directory = Input::open(Some(Path::new("/")), false).unwrap().next().await.unwrap_err().to_string();
        assert!(directory.starts_with("cannot read /, "), "{directory}");
    }
}
