import Link from "next/link";
import { LinkButton } from "../../ui/button.tsx";
import { Card, Section } from "../../ui/page.tsx";
import { ExampleRun } from "./example-run.tsx";
import styles from "./landing.module.css";

const STEPS = [
  {
    title: "Choose a GPU",
    text: "Providers set their own prices. You see the cost before you order, and can cap it with a budget. A contract holds your money.",
    link: "How billing works",
    href: "/docs/concepts/billing",
  },
  {
    title: "Watch it train",
    text: "Your files go straight to the provider. Follow the loss, open a shell, or move to another provider with your checkpoints.",
    link: "What happens in a run",
    href: "/docs/concepts/runs",
  },
  {
    title: "Keep the model and its receipt",
    text: "The provider signs the result, and the chain records what you paid. Money for unused time returns to your balance.",
    link: "What a receipt proves",
    href: "/docs/guides/verify-a-result",
  },
] as const;

/** Explains Dekuper to a first visitor. It is prerendered, so it also shows while the chain does not answer. */
export function Introduction() {
  return (
    <>
      <ExampleRun />
      <Section title="How it works">
        <ol className={styles.steps}>
          {STEPS.map(({ title, text, link, href }) => (
            <li key={title}>
              <h3>{title}</h3>
              <p>{text}</p>
              <Link href={href} prefetch={false}>
                {link}
              </Link>
            </li>
          ))}
        </ol>
        <p className="muted">
          A provider can read everything that it runs, and nobody arbitrates disputes, so{" "}
          <Link href="/trust">choose whom you trust</Link>.
        </p>
      </Section>
      <Card className={styles.invitation}>
        <div>
          <h2>Have idle GPUs?</h2>
          <p>
            Rent out a single machine or a Kubernetes cluster. You set the prices, need no open port, and can
            take your GPUs back when you need them.
          </p>
        </div>
        <div className="row">
          <LinkButton href="/provide" variant="primary">
            Become a provider
          </LinkButton>
          <LinkButton href="/docs/providers/install" prefetch={false}>
            Read the guide
          </LinkButton>
        </div>
      </Card>
    </>
  );
}
