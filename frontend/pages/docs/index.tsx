import type { GetStaticProps } from "next";
import dynamic from "next/dynamic";
import { ManualPage, type ManualPageProps } from "../../features/manual/manual-page.tsx";
import { manualOfBuild } from "../../features/manual/read-manual.ts";
import { definePage } from "../../features/shell/site-page.ts";

export const getStaticProps: GetStaticProps<ManualPageProps> = () => {
  const { index, chapters } = manualOfBuild();
  return { props: { article: index, chapters } };
};

export default definePage({
  Static: ManualPage,
  Live: dynamic(async () => (await import("../../features/manual/market-facts.tsx")).MarketFacts, {
    ssr: false,
  }),
});
