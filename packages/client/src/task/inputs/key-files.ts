/** Folders with keys, and places of key files whose own names say too little. */
const KEY_PLACES = [
  ...[".ssh", ".aws", ".gnupg", ".kube", ".azure", ".oci", ".password-store"],
  ...[".config/dekuper", ".config/gcloud", ".config/gh/hosts.yml", ".config/git/credentials"],
  ...[".docker/config.json", ".cargo/credentials", ".cargo/credentials.toml", ".dvc/config.local"],
  ...["huggingface/token", "huggingface/stored_tokens", ".streamlit/secrets.toml", ".kaggle"],
];
const KEY_NAMES = new Set([
  ...[".envrc", ".netrc", "_netrc", ".git-credentials", ".pypirc", ".npmrc", ".dockercfg", ".pgpass"],
  ...[".s3cfg", ".boto", ".passwd-s3fs", "rclone.conf", ".vault-token", ".modal.toml", ".databrickscfg"],
  ...["kaggle.json", "application_default_credentials.json", "spending-key"],
]);
/** Private keys of SSH, such as `id_rsa` and `id_ed25519_work`, and containers of private keys. */
const PRIVATE_KEY_NAME = /^id_(rsa|dsa|ecdsa|ed25519)([_-][\w-]*)?$|\.(p12|pfx|ppk|jks)$/;
/** `.env`, `.env.local`, `.env-prod`, `.envrc.local` and `prod.env`. */
const ENV_NAME = /^\.env(rc)?([._-]|$)|\.env(\.local)?$/;
const TEMPLATE = /(^|[._-])(example|sample|template|tmpl|tpl|dist)([._-]|$)/;

/** Maximum size of a file that is searched for a key, in bytes. A PEM file may have a chain of certificates before it. */
const MAX_KEY_BYTES = 64 * 1024;
/** Extensions of PEM files, in which a key may stand anywhere. Other files may quote one, and count only if they begin with it. */
const PEM_NAME = /\.(pem|key|priv|private|rsa|p8|pk8|asc|crt|cer)$/i;
/** Other files that may be keys: those with such an extension, with none, or with the name of an SSH key. */
const SEARCHED = /\.(json|txt|bak|old)$|^\.?[^.]+$|^id_/i;
const PRIVATE_KEY = /^-----BEGIN [A-Z0-9 ]*PRIVATE KEY( BLOCK)?-----/m;

/** Tells whether a path is a usual place of keys, or lies in one. */
export function isKeyPath(path: string, isFolder: boolean): boolean {
  const names = path.toLowerCase().split(/[\\/]/);
  const whole = `/${names.join("/")}/`;
  if (KEY_PLACES.some((place) => whole.includes(`/${place}/`))) return true;
  const name = names.at(-1) ?? "";
  // A package may be called `gym.env`.
  const isEnv = ENV_NAME.test(name) && !TEMPLATE.test(name) && (!isFolder || name.startsWith("."));
  return isEnv || (!isFolder && (KEY_NAMES.has(name) || PRIVATE_KEY_NAME.test(name)));
}

/** Tells whether `holdsKey` needs to see a file. */
export const mayHoldKey = (name: string, size: number): boolean =>
  size > 0 && size <= MAX_KEY_BYTES && (PEM_NAME.test(name) || SEARCHED.test(name));

/** Tells whether a file is a private key in PEM, a Google service account, or a key file or keystore of Dekuper. */
export function holdsKey(name: string, text: string): boolean {
  const has = (...patterns: RegExp[]): boolean => patterns.every((pattern) => pattern.test(text));
  const isPem = PEM_NAME.test(name) ? has(PRIVATE_KEY) : text.trimStart().search(PRIVATE_KEY) === 0;
  return (
    isPem ||
    has(/^account:[ \t]*0x[0-9a-f]{40}/im, /^key:[ \t]*0x[0-9a-f]{64}/im) ||
    has(/^\s*\{/, /"type"\s*:\s*"service_account"/, /"private_key"\s*:\s*"-----BEGIN/) ||
    has(/^\s*\{/, /"ciphertext"\s*:/, /"kdfparams"\s*:/) ||
    (/\.key$|[-_]key$/i.test(name) && has(/^(0x)?[0-9a-f]{64}\s*$/i))
  );
}
