import { formatCost } from "@dekuper/protocol";
import { Button } from "../../ui/button.tsx";
import { needsStrangers } from "../../ui/describe-error.ts";
import { Notice } from "../../ui/notice.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { ExplorerLink } from "../explorer/links.tsx";
import { usePaymentToken } from "../market/market-queries.ts";
import { AddNodeButton } from "../trust/trust-buttons.tsx";
import type { Plan } from "./use-plan.ts";

/** Says what the trust policy costs this run, and offers to admit strangers if that would change anything. */
export function Strangers({ plan }: { plan: Plan }) {
  const token = usePaymentToken();
  const { found, error, trust, setTrust, retry } = plan;
  if (trust === "anyone")
    return (
      <Notice tone="warning">
        <p>Any node that you have not blocked may get this run, also as a replacement, and can read it.</p>
        <Button size="small" onClick={() => setTrust(undefined)}>
          Use only trusted nodes
        </Button>
      </Notice>
    );
  const admit = (
    <Button size="small" onClick={() => setTrust("anyone")}>
      Admit strangers to this run
    </Button>
  );
  if (error !== null) return needsStrangers(error) && admit;
  if (found?.declined.some(({ distrust }) => distrust === "unverified"))
    return (
      <Notice tone="warning">
        <p>The endorsements cannot be read, so endorsed nodes get nothing new.</p>
        <Button size="small" onClick={retry}>
          Try again
        </Button>
      </Notice>
    );
  if (found?.stranger === undefined || token === undefined) return null;
  const { node, provider, ratePerHour, savesPerHour } = found.stranger;
  return (
    <Notice>
      <p>
        The cheapest stranger, <ExplorerLink kind="node" id={node} name={provider} /> ({shortHex(node)}),
        would {savesPerHour === undefined ? "cost" : "save"} {formatCost(savesPerHour ?? ratePerHour, token)}{" "}
        an hour, as advertised.
      </p>
      <div className="row">
        {admit}
        {found.hires === 0 && <AddNodeButton node={node} />}
      </div>
    </Notice>
  );
}
