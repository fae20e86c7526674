import { describeVerdict, judgeNode, type TrustVerdict } from "@dekuper/client/internal/trust";
import type { Address } from "viem";
import { Badge } from "../../ui/badge.tsx";
import { counted } from "../../ui/count.ts";
import { InlineCode } from "../../ui/inline-code.tsx";
import styles from "./trust.module.css";
import { useNodeEndorsements, useTrustPolicy } from "./use-trust.ts";

export function TrustBadge({ verdict: { isTrusted, reason } }: { verdict: TrustVerdict }) {
  if (isTrusted) return <Badge tone="good">Trusted</Badge>;
  if (reason === "blocked") return <Badge tone="bad">Blocked</Badge>;
  return reason === "unverified" ? <Badge tone="warning">Unverified</Badge> : <Badge>Stranger</Badge>;
}

/** Says why a node is trusted or not, and who else vouches for it. An offer brings the `verdict` for its own run. */
export function TrustLine({ node, verdict: given }: { node: Address; verdict?: TrustVerdict | undefined }) {
  const policy = useTrustPolicy();
  const { followed = [], others = [] } = useNodeEndorsements(node).data ?? {};
  const verdict = given ?? (policy && judgeNode(policy, node));
  if (verdict === undefined) return null;
  const unknown = others.filter(({ status }) => status === "active").length;
  const vouchers = [
    ...(policy?.endorsers ?? [])
      .filter(({ address }) => address !== verdict.endorser?.address)
      .filter(({ address }) => followed.some((one) => one.endorser === address && one.status === "active"))
      .map(({ name, address }) => name ?? address),
    ...(unknown > 0 ? [`${counted(unknown, "account")} that you do not follow`] : []),
  ];
  return (
    <span className={styles.line}>
      {!given && (
        <>
          <TrustBadge verdict={verdict} />{" "}
        </>
      )}
      <InlineCode text={`It is ${describeVerdict(verdict)}.`} />
      {vouchers.length > 0 &&
        ` ${verdict.isTrusted ? "Also endorsed" : "Endorsed"} by ${new Intl.ListFormat("en").format(vouchers)}.`}
    </span>
  );
}
