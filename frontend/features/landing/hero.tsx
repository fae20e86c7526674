import { LinkButton } from "../../ui/button.tsx";
import styles from "./landing.module.css";

export function Hero() {
  return (
    <div className={styles.hero}>
      <h1>
        Train on GPUs all over the world. <span>Pay by the second.</span>
      </h1>
      <p>
        Bring a data file or a script, and get back a model with a receipt that anybody can check. No company
        stands between you and the GPU's owner.
      </p>
      <div className="row">
        <LinkButton href="/submit" variant="primary">
          Start a run
        </LinkButton>
        <LinkButton href="/docs/start/install" prefetch={false}>
          Install the command
        </LinkButton>
      </div>
    </div>
  );
}
