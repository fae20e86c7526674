/**
 * Recognizes files that contain credentials, by path or by content, so that they are not uploaded to a provider by
 * accident along with a project folder.
 */

/** Folders that hold credentials, and credential files that are only recognizable together with their folder. */
const CREDENTIAL_PATHS = [
  ...[".ssh", ".aws", ".gnupg", ".kube", ".azure", ".oci", ".password-store"],
  ...[".config/dekuper", ".config/gcloud", ".config/gh/hosts.yml", ".config/git/credentials"],
  ...[".docker/config.json", ".cargo/credentials", ".cargo/credentials.toml", ".dvc/config.local"],
  ...["huggingface/token", "huggingface/stored_tokens", ".streamlit/secrets.toml", ".kaggle"],
];
const CREDENTIAL_FILE_NAMES = new Set([
  ...[".envrc", ".netrc", "_netrc", ".git-credentials", ".pypirc", ".npmrc", ".dockercfg", ".pgpass"],
  ...[".s3cfg", ".boto", ".passwd-s3fs", "rclone.conf", ".vault-token", ".modal.toml", ".databrickscfg"],
  ...["kaggle.json", "application_default_credentials.json", "spending-key"],
]);
/** SSH private keys, such as `id_rsa` and `id_ed25519_work`, and key container formats. */
const PRIVATE_KEY_NAME = /^id_(rsa|dsa|ecdsa|ed25519)([_-][\w-]*)?$|\.(p12|pfx|ppk|jks)$/;
/** `.env`, `.env.local`, `.env-prod`, `.envrc.local` and `prod.env`. */
const ENV_FILE_NAME = /^\.env(rc)?([._-]|$)|\.env(\.local)?$/;
const TEMPLATE_FILE_NAME = /(^|[._-])(example|sample|template|tmpl|tpl|dist)([._-]|$)/;

/** Larger files are not searched for keys. The limit allows for a certificate chain before the key in a PEM file. */
const MAX_KEY_BYTES = 64 * 1024;
/** Extensions of PEM files, where a key counts at any position. Other files may merely quote one, so it must come first. */
const PEM_NAME = /\.(pem|key|priv|private|rsa|p8|pk8|asc|crt|cer)$/i;
/** Other files worth searching: those with one of these extensions, with no extension, or named like an SSH key. */
const POSSIBLE_KEY_FILE_NAME = /\.(json|txt|bak|old)$|^\.?[^.]+$|^id_/i;
const PRIVATE_KEY = /^-----BEGIN [A-Z0-9 ]*PRIVATE KEY( BLOCK)?-----/m;

/** The first entry of a lab's backup. A tar archive begins with the name of its first entry. */
export const LAB_BACKUP_MANIFEST = "dekuper-lab-backup.json";
export const BACKUP_SIGNATURE = `./${LAB_BACKUP_MANIFEST}\0`;
const TAR_RECORD_BYTES = 10_240;

/** Returns true if a file has the size of a tar archive, so that few files are checked for `BACKUP_SIGNATURE`. */
export const mayBeBackup = (size: number): boolean => size > 0 && size % TAR_RECORD_BYTES === 0;

/** Returns true if a path is a well-known location of credentials, or is inside one. */
export function isKeyPath(path: string, isFolder: boolean): boolean {
  const names = path.toLowerCase().split(/[\\/]/);
  const whole = `/${names.join("/")}/`;
  if (CREDENTIAL_PATHS.some((place) => whole.includes(`/${place}/`))) return true;
  const name = names.at(-1) ?? "";
  // A folder such as `gym.env` may be a package.
  const isEnv =
    ENV_FILE_NAME.test(name) && !TEMPLATE_FILE_NAME.test(name) && (!isFolder || name.startsWith("."));
  return isEnv || (!isFolder && (CREDENTIAL_FILE_NAMES.has(name) || PRIVATE_KEY_NAME.test(name)));
}

/** Returns true if a file's name and size make it worth reading for `holdsKey`. */
export const mayHoldKey = (name: string, size: number): boolean =>
  size > 0 && size <= MAX_KEY_BYTES && (PEM_NAME.test(name) || POSSIBLE_KEY_FILE_NAME.test(name));

/** Returns true if a file is a PEM private key, a Google service account key, a Dekuper key file or keystore, or a network file with a key. */
export function holdsKey(name: string, text: string): boolean {
  const has = (...patterns: RegExp[]): boolean => patterns.every((pattern) => pattern.test(text));
  const isPem = PEM_NAME.test(name) ? has(PRIVATE_KEY) : text.trimStart().search(PRIVATE_KEY) === 0;
  return (
    isPem ||
    has(/^account:[ \t]*0x[0-9a-f]{40}/im, /^key:[ \t]*0x[0-9a-f]{64}/im) ||
    has(/^\s*\{/, /"type"\s*:\s*"service_account"/, /"private_key"\s*:\s*"-----BEGIN/) ||
    has(/^\s*\{/, /"ciphertext"\s*:/, /"kdfparams"\s*:/) ||
    has(/^\s*\{/, /"burnerKey"\s*:\s*"0x/) ||
    (/\.key$|[-_]key$/i.test(name) && has(/^(0x)?[0-9a-f]{64}\s*$/i))
  );
}
