import { InlineCode } from "../../ui/inline-code.tsx";
import { Card, Cards, PageHeader } from "../../ui/page.tsx";
import styles from "./app-shell.module.css";

const TOPICS: Readonly<Record<string, readonly string[]>> = {
  "Your script": [
    "It starts beside your files. What it writes there, or to `/output`, comes back to you.",
    "It reaches only the hosts that you name under Internet.",
    "After a lost machine, and with Resume, it finds its saved files at the same place.",
  ],
  Charts: [
    "A loss in the log is enough. TensorBoard's, Trainer's and Lightning's files work too.",
    'For anything else, add lines such as `{"step": 10, "loss": 0.4}` to `metrics.jsonl`.',
  ],
  Money: [
    "You pay by the second, at least 1 minute. Preparing a machine is free; installing packages is not.",
    "A contract holds your balance. A run locks its next hour, and you get back what it does not use.",
    "Each order also costs a little gas. This market's coin is named below.",
  ],
  Risks: [
    "The provider of a run can read your files and secrets, and could keep them. Choose your providers under Who gets your data, at the foot of each page.",
    "There is no arbiter: you pay a provider until the run ends or you stop it, even if it does nothing.",
  ],
  "Closing the page": [
    "A run continues without it, and so does a shell. The provider keeps the result for 7 days, or for one day after you have downloaded all of it.",
    "Only an open page finishes an order, replaces a lost provider, stops a silent run, or notifies you. A managed run replaces providers without one.",
  ],
  "The command": [
    "It reads the same `task.yaml`, and adds ssh, ports, buckets, private repositories and private images.",
    "Save your key as a file under Balance, and name it in `DEKUPER_KEY`. Then both show the same runs.",
  ],
};

export function DocsPage() {
  return (
    <div className={styles.docs}>
      <PageHeader title="Docs" lead="What to know before the first run." />
      <Cards>
        {Object.entries(TOPICS).map(([title, paragraphs]) => (
          <Card key={title} className="stack">
            <h2>{title}</h2>
            {paragraphs.map((text) => (
              <p key={text}>
                <InlineCode text={text} />
              </p>
            ))}
          </Card>
        ))}
      </Cards>
    </div>
  );
}
