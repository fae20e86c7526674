import type { Handler } from "../../context/handler.ts";
import { formatAmount, formatMoney, plural } from "../../output/format.ts";

/** `dekuper allowance close NAME`: stops the allowance's runs and takes its money back. */
export const close: Handler<{ now?: boolean }> = async (context, [name = ""], { now }) => {
  const { dekuper, token } = await context.session();
  context.progress.step(`closing ${name}`);
  const closed = await dekuper.allowances.close(name, { now, by: "command", signal: context.signal });
  const { stopped, amount, locked, address, refundProblem } = closed;
  return {
    json: closed,
    print: (out) => {
      const stops = stopped > 0 ? ` Stopped ${plural(stopped, "run")}.` : "";
      out.paragraph(`${closed.name} is closed.${stops} ${formatAmount(amount, token)} came back.`);
      if (locked === 0n) return out.next("dekuper allowance list");
      if (refundProblem !== undefined) out.warningParagraph(refundProblem);
      out.paragraph(
        refundProblem !== undefined
          ? `Billing has ended, but ${formatMoney(locked, token)} could not come back. When the token allows transfers again, run:`
          : `${formatMoney(locked, token)} stay locked for providers. What they have not claimed in a day, this fetches:`,
      );
      out.next(`dekuper allowance close ${address}`);
    },
  };
};
