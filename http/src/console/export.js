// Joins the pages of a search into one CSV file.

const BYTES_MAX = 512 * 2 ** 20;
const link = document.getElementById("download");
const status = document.getElementById("downloaded");

/** @param {string | undefined} url @returns {Promise<{ file: Blob, notJson: number, missing: string }>} */
async function download(url) {
  // With a byte-order mark, spreadsheets read the file as UTF-8.
  const parts = [new Blob(["\ufeff"])];
  let notJson = 0;
  let missing = "";
  for (let bytes = 0, failures = 0; url; ) {
    const response = await fetch(url);
    failures = [429, 503].includes(response.status) ? failures + 1 : 0;
    if (failures > 0 && failures < 5) {
      await new Promise((resolve) => setTimeout(resolve, 1000));
      continue;
    }
    if (!response.ok) throw new Error((await response.json()).detail);
    const text = await response.text();
    parts.push(new Blob([parts.length > 1 ? text.slice(text.indexOf("\n") + 1) : text]));
    bytes += parts[parts.length - 1].size;
    if (bytes > BYTES_MAX) throw new Error("the file exceeds 512 MiB; narrow the search, or use quorate consume --format csv");
    notJson += Number(response.headers.get("quorate-not-json"));
    missing = decodeURIComponent(response.headers.get("quorate-missing-fields") ?? "");
    status.textContent = `Page ${parts.length - 1}, ${Math.ceil(bytes / 1024)} KiB so far.`;
    url = response.headers.get("link")?.match(/<(.*)>/)?.[1];
  }
  return { file: new Blob(parts, { type: "text/csv" }), notJson, missing };
}

link?.addEventListener("click", async (event) => {
  event.preventDefault();
  if (link.ariaBusy === "true") return;
  link.ariaBusy = "true";
  try {
    const { file, notJson, missing } = await download(link.href);
    const href = URL.createObjectURL(file);
    Object.assign(document.createElement("a"), { href, download: link.dataset.file }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
    status.textContent = `The download is complete.${notJson > 0 ? ` Values that are not JSON: ${notJson}.` : ""}`;
    if (missing) status.textContent += ` No record has these fields: ${missing}.`;
  } catch (error) {
    status.textContent = `Nothing was saved: ${error.message}`;
  }
  link.ariaBusy = "false";
});
