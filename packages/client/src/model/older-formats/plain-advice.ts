/** Releases up to 0.5.0 stored the hints of errors and the remedies of conditions as text without a structure. */
import { type Message, onCommandLine } from "@dekuper/protocol";
import { COMMAND_OR_FLAG } from "../stored-message.ts";

/** Marks the sentences that name a command or a flag, so that the app can leave them out. */
export function parsePlainAdvice(text: string): Message {
  if (!COMMAND_OR_FLAG.test(text)) return text;
  return text.split(/(?<=\.)(?=\s)/).map((one) => (COMMAND_OR_FLAG.test(one) ? onCommandLine(one) : one));
}
