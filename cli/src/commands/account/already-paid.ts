import { describeAlreadyPaid, type SentPayment } from "@dekuper/client/internal/account";
import type { Terminal } from "../../output/terminal.ts";

/** Says so if a command has only completed an interrupted payment. */
export function printAlreadyPaid(
  out: Terminal,
  kind: Parameters<typeof describeAlreadyPaid>[0],
  { wasAlreadyPaid }: Pick<SentPayment, "wasAlreadyPaid">,
): void {
  if (wasAlreadyPaid) out.paragraph(`${describeAlreadyPaid(kind)} To pay again, repeat the command.`);
}
