import styles from "./headline.module.css";

export function Headline() {
  return (
    <div className={styles.headline}>
      <h1>
        Train on GPUs all over the world. <span>Pay by the second.</span>
      </h1>
      <p>Bring a script, choose a machine, and watch the loss fall. No company stands in between.</p>
    </div>
  );
}
