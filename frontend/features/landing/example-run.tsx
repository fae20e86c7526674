/**
 * All figures are from one run of `dekuper tune digits --epochs 2 --batch-size 8 --gpu 1` on a local market. Its data was the first 400
 * images of E. Alpaydin and C. Kaynak's "Optical Recognition of Handwritten Digits", as scikit-learn ships them.
 */

import { Badge } from "../../ui/badge.tsx";
import { type Fact, Facts } from "../../ui/facts.tsx";
import { Card } from "../../ui/page.tsx";
import styles from "./landing.module.css";

/** The loss at the first step, and then at every fifth. */
const LOSSES = [
  2.4322, 2.3837, 1.9195, 1.1796, 1.1611, 0.607, 0.526, 0.3091, 0.399, 0.3448, 0.1131, 0.0987, 0.1035, 0.1598,
  0.0646, 0.0217, 0.1151, 0.0562,
];
const CURVE = LOSSES.map((loss, at) => `${5 * at || 1},${-loss}`).join(" ");

const RECEIPT: readonly Fact[] = [
  ["Files", "5 files, 42.7 MiB"],
  ["Billed", "287 s at 2.20 dUSD an hour"],
  ["Paid", <strong key="paid">0.175389 dUSD</strong>],
];

export function ExampleRun() {
  return (
    <figure className={styles.example}>
      <Card padded={false}>
        <div className={styles.run}>
          <div className="row spread">
            <h2>ResNet-18 learns digits</h2>
            <Badge>Example</Badge>
          </div>
          <p className={styles.score}>
            <strong>6% → 100%</strong>
            <span className="muted">accuracy on 50 held-out images</span>
          </p>
          <svg className={styles.curve} viewBox="1 -2.5 84 2.5" preserveAspectRatio="none" aria-hidden="true">
            <polygon points={`1,0 ${CURVE} 85,0`} />
            <polyline points={CURVE} />
          </svg>
          <p className="row spread muted">
            <span>Loss 2.43</span> <span>0.06 at step 85</span>
          </p>
        </div>
        <div className={styles.receipt}>
          <div className="row spread">
            <h3>Receipt</h3>
            <Badge tone="good">Signed by its provider</Badge>
          </div>
          <Facts facts={RECEIPT} />
        </div>
      </Card>
      <figcaption className="muted">
        Recorded on a test market, with play money and a CPU in place of the GPU.
      </figcaption>
    </figure>
  );
}
