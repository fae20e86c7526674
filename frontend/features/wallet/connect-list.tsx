import { type Connector, useConnectors } from "wagmi";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { BURNER_ID } from "./burner-connector.ts";
import styles from "./wallet.module.css";

/** Every wallet that can be used: those that announce themselves (EIP-6963), `window.ethereum`, the local test account. */
export function ConnectList(props: {
  /** The one that is being connected. */
  busy: Connector | undefined;
  error: Error | null;
  onChoose: (connector: Connector) => void;
}) {
  const connectors = useConnectors();
  const announced = connectors.some(
    (connector) => connector.type === "injected" && connector.id !== "injected",
  );
  const usable = connectors.filter(
    (connector) => connector.id !== "injected" || (!announced && "ethereum" in globalThis),
  );
  return (
    <div className={styles.list}>
      {usable.map((connector) => (
        <Button
          key={connector.uid}
          size="large"
          className={styles.choice}
          busy={props.busy?.uid === connector.uid}
          disabled={props.busy !== undefined}
          onClick={() => props.onChoose(connector)}
        >
          <span>{connector.id === "injected" ? "Browser wallet" : connector.name}</span>
          <small>
            {connector.id === BURNER_ID ? "Test account with worthless money" : "In this browser"}
          </small>
        </Button>
      ))}
      {!usable.some((connector) => connector.type === "injected") && (
        <p className="muted">No wallet was found in this browser.</p>
      )}
      {props.error !== null && <ErrorNotice error={props.error} />}
    </div>
  );
}
