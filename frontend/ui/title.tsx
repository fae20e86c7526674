import Head from "next/head";

/** Sets the tab's title. The one that was mounted last wins. */
export function Title({ text }: { text: string | undefined }) {
  return (
    <Head>
      <title>{text === undefined ? "Dekuper" : `${text} · Dekuper`}</title>
    </Head>
  );
}
