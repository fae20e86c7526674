export {
  hasSecretName,
  hasUnambiguousSecretName,
  isSecret,
  isWrittenSecret,
  tokensIn,
  tokensInFile,
} from "../base/is-secret.ts";
export {
  BACKUP_SIGNATURE,
  holdsKey,
  isKeyPath,
  LAB_BACKUP_MANIFEST,
  mayBeBackup,
  mayHoldKey,
} from "../base/key-files.ts";
