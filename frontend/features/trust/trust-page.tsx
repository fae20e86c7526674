import { describeVerdict, judgeNode, type TrustPolicy, trustedNodesOf } from "@dekuper/client/internal/trust";
import { isDekuperError } from "@dekuper/protocol";
import Link from "next/link";
import { type FormEvent, useState } from "react";
import { type Address, getAddress } from "viem";
import { addressProblem } from "../../ui/address-problem.ts";
import { Button } from "../../ui/button.tsx";
import { describeError } from "../../ui/describe-error.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { TextField } from "../../ui/field.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card, PageHeader, Section } from "../../ui/page.tsx";
import { usePages } from "../../ui/table.tsx";
import { useNodeNames } from "../market/use-provider-names.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { changeUserTrust, resetUserTrust } from "../storage/user-trust.ts";
import styles from "./trust.module.css";
import { TrustButtons } from "./trust-buttons.tsx";
import { UnawareControllers } from "./unaware-controllers.tsx";
import { useTrustPolicy, useUserTrust } from "./use-trust.ts";

/** Shows and edits this browser's trust policy. It also works while the chain does not answer. */
export function TrustPage() {
  const { settings, error } = useUserTrust();
  const policy = useTrustPolicy() ?? settings;
  return (
    <>
      <PageHeader
        title="Who gets your data"
        lead="A provider can read all that it runs. These choices apply to the runs of this browser."
        action={!isDekuperError(error, "VERSION_UNSUPPORTED") && <ResetButton />}
      />
      <div className="stack">
        {error && (
          <Notice tone="bad" alert>
            {error.message} {describeError(error).hint}
          </Notice>
        )}
        {policy?.exists === false && (
          <Notice tone="warning">
            Neither you nor this market has named anybody.{" "}
            {policy.acceptsStrangers
              ? "You accept any node that you have not blocked, until you reset your choices."
              : "Your first run asks whether you accept strangers."}
          </Notice>
        )}
        {policy && policy.endorsements === undefined && (
          <Notice tone="warning">The endorsements cannot be read, so endorsed nodes get nothing new.</Notice>
        )}
        <UnawareControllers />
      </div>
      {policy && <Endorsers policy={policy} />}
      {policy && <Nodes policy={policy} />}
    </>
  );
}

function Endorsers({ policy }: { policy: TrustPolicy }) {
  const network = useNetwork();
  const suggested = new Map(network.endorsers?.map(({ address, name }) => [getAddress(address), name]));
  const followed = policy.endorsers.map(({ address }) => address);
  const toggle = (address: Address): void =>
    changeUserTrust(network, {
      kind: followed.includes(address) ? "remove-endorser" : "add-endorser",
      address,
    });
  return (
    <Section title="Endorsers">
      <Card className="stack">
        {[...new Set([...suggested.keys(), ...followed])].map((address) => (
          <div key={address} className={styles.entry}>
            <p>
              <Link href={`/accounts/${address}`} prefetch={false}>
                {suggested.get(address) ?? "An account"}
              </Link>
              , {suggested.has(address) ? "suggested by this market" : "added by you"}
              {!followed.includes(address) && ". You do not follow it"}.
              <small className="muted">
                <code>{address}</code>
              </small>
            </p>
            <Button size="small" onClick={() => toggle(address)}>
              {followed.includes(address) ? "Unfollow" : "Follow again"}
            </Button>
          </div>
        ))}
        {network.deployment.endorsementRegistry ? (
          <FollowForm />
        ) : (
          <p className="muted">This market has no endorsement registry, so trust its nodes one by one.</p>
        )}
      </Card>
    </Section>
  );
}

function FollowForm() {
  const network = useNetwork();
  const [text, setText] = useState("");
  const problem = addressProblem(text);
  const follow = (event: FormEvent): void => {
    event.preventDefault();
    changeUserTrust(network, { kind: "add-endorser", address: getAddress(text) });
    setText("");
  };
  return (
    <form className="stack" onSubmit={follow}>
      <TextField
        label="Endorser's address"
        placeholder="0x…"
        hint="You trust every node that it vouches for, now or later"
        value={text}
        error={problem}
        onChange={({ target }) => setText(target.value.trim())}
      />
      <div>
        <Button type="submit" disabled={text === "" || problem !== undefined}>
          Follow
        </Button>
      </div>
    </form>
  );
}

function Nodes({ policy }: { policy: TrustPolicy }) {
  // Sorted by address, so that no row moves under the pointer when its button is clicked.
  const { shown, pager } = usePages([...policy.blocked, ...trustedNodesOf(policy)].sort());
  const names = useNodeNames(shown);
  return (
    <Section title="Nodes">
      <Card className="stack">
        {shown.map((node) => (
          <article key={node} className={styles.entry} aria-label={node}>
            <p>
              <Link href={`/nodes/${node}`} prefetch={false}>
                <bdi>{names.get(node) || "Unnamed node"}</bdi>
              </Link>{" "}
              is {describeVerdict(judgeNode(policy, node))}.
              <small className="muted">
                <code>{node}</code>
              </small>
            </p>
            <TrustButtons node={node} />
          </article>
        ))}
        {pager}
        <p className="muted">
          To trust or block any node, open its page under <Link href="/network">Network</Link>.
        </p>
      </Card>
    </Section>
  );
}

function ResetButton() {
  const network = useNetwork();
  const [isOpen, setOpen] = useState(false);
  const reset = (): void => {
    resetUserTrust(network);
    setOpen(false);
  };
  return (
    <>
      <Button onClick={() => setOpen(true)}>Reset</Button>
      <Dialog open={isOpen} title="Return to the market's policy?" onClose={() => setOpen(false)}>
        <div className="stack">
          <p>This browser forgets the nodes and endorsers that you have added, and lifts your blocks.</p>
          <Button variant="danger" onClick={reset}>
            Forget my choices
          </Button>
        </div>
      </Dialog>
    </>
  );
}
