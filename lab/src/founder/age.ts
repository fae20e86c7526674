/** Encryption with a password in the format of age, so that `age --decrypt` opens a backup too. */
import { createReadStream } from "node:fs";
import { text } from "node:stream/consumers";
import { DekuperError } from "@dekuper/protocol";
import { Decrypter, Encrypter, type Stanza } from "age-encryption";

const FIRST_LINE = "age-encryption.org/v1\n";

/** Returns false for a file that cannot be read, so that its reader reports that. */
export const isEncrypted = (file: string): Promise<boolean> =>
  text(createReadStream(file, { end: FIRST_LINE.length - 1 })).then(
    (start) => start === FIRST_LINE,
    () => false,
  );

/** `workFactor` is the base-2 logarithm of scrypt's cost. age's default takes 256 MiB. */
export async function* encrypt(
  plain: AsyncIterable<Uint8Array>,
  password: string,
  workFactor?: number,
): AsyncGenerator<Uint8Array> {
  const encrypter = new Encrypter();
  encrypter.setPassphrase(password);
  if (workFactor !== undefined) encrypter.setScryptWorkFactor(workFactor);
  yield* await encrypter.encrypt(ReadableStream.from(plain));
}

/** Yields only authenticated bytes. Throws `KEYSTORE_INVALID` for a wrong password, and a plain error for damage. */
export async function* decrypt(file: string, password: string): AsyncGenerator<Uint8Array> {
  const decrypter = new Decrypter();
  decrypter.addPassphrase(password);
  let refusal: Error | undefined;
  // The library tries this identity only if the password has not opened the file.
  decrypter.addIdentity({
    unwrapFileKey: ([stanza]: Stanza[]) => {
      refusal =
        stanza?.args[0] === "scrypt"
          ? new DekuperError("KEYSTORE_INVALID", `The password does not open ${file}.`, {
              hint: "Nothing was changed. Give the password with which the backup was made.",
            })
          : new Error("it has no password, or is damaged; try `age --decrypt` on it");
      return null;
    },
  });
  const encrypted = createReadStream(file);
  try {
    yield* await decrypter.decrypt(ReadableStream.from(encrypted));
  } catch (cause) {
    throw refusal ?? new Error(`it is damaged or incomplete (${(cause as Error).message})`, { cause });
  } finally {
    encrypted.destroy();
  }
}
