import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";

const COMMIT = "ab".repeat(20);
const MODELS = "huggingface.co/api/models";
const WHEEL = `import sys, zipfile
with zipfile.ZipFile(sys.stdout.buffer, "w") as wheel:
    wheel.writestr("lora.py", "rank = 8")
    for name, text in dict(METADATA="Metadata-Version: 2.1\\nName: lora\\nVersion: 1", WHEEL="Wheel-Version: 1.0", RECORD="").items():
        wheel.writestr(f"lora-1.dist-info/{name}", text)`;

/** What the sites of the cases hold: a public and a private model, a repository that takes a commit, and a Python package. */
export const pages = {
  [`${MODELS}/org/tiny/revision/main`]: {
    sha: COMMIT,
    siblings: [{ rfilename: "config.json" }, { rfilename: "onnx/weights" }],
  },
  [`${MODELS}/org/tiny/tree/${COMMIT}?recursive=true`]: [
    { type: "file", path: "config.json", size: 3, oid: hash("sha1", "blob 3\0{}\n") },
    { type: "file", path: "onnx/weights", size: 8, lfs: { oid: hash("sha256", "weights\n") } },
  ],
  [`huggingface.co/org/tiny/resolve/${COMMIT}/config.json`]: "{}\n",
  [`huggingface.co/org/tiny/resolve/${COMMIT}/onnx/weights`]: "https://cdn.hf.co/weights",
  [`${MODELS}/org/tiny/revision/main?blobs=true`]: {
    sha: COMMIT,
    siblings: [
      { rfilename: "config.json", size: 3 },
      { rfilename: "onnx/weights", size: 8 },
    ],
  },
  [`${MODELS}/me/private/revision/main?blobs=true`]: { sha: COMMIT, private: true, siblings: [{ size: 8 }] },
  [`${MODELS}/me/private/tree/${COMMIT}?recursive=true`]: [
    { type: "file", path: "weights", size: 8, lfs: { oid: hash("sha256", "weights\n") } },
  ],
  [`huggingface.co/me/private/resolve/${COMMIT}/weights`]: "https://cdn.hf.co/weights",
  "cdn.hf.co/weights": "weights\n",
  [`${MODELS}/me/adapter/revision/main?expand=xetEnabled`]: { id: "me/adapter" },
  [`${MODELS}/me/adapter/preupload/main`]: {
    files: [{ path: "a", uploadMode: "regular", shouldIgnore: false }],
  },
  [`${MODELS}/me/adapter/commit/main`]: {
    commitUrl: "https://huggingface.co/me/adapter",
    commitOid: "c0ffee",
  },
  "files.example.org/lora-1-py3-none-any.whl": execFileSync("python3", ["-c", WHEEL]).toString("latin1"),
};
