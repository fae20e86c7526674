import type { GetStaticPaths, GetStaticProps } from "next";
import { ManualPage, type ManualPageProps } from "../../features/manual/manual-page.tsx";
import { manualOfBuild } from "../../features/manual/read-manual.ts";
import { definePage } from "../../features/shell/site-page.ts";

export const getStaticPaths: GetStaticPaths = () => ({
  paths: manualOfBuild().articles.map(({ route }) => route),
  fallback: false,
});

export const getStaticProps: GetStaticProps<ManualPageProps, { path: string[] }> = ({ params }) => {
  const { articles, chapters } = manualOfBuild();
  const article = articles.find(({ route }) => route === `/docs/${params?.path.join("/")}`);
  return article ? { props: { article, chapters } } : { notFound: true };
};

export default definePage({ Static: ManualPage });
