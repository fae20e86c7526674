import dynamic from "next/dynamic";
import { Hero } from "../features/landing/hero.tsx";
import { Introduction } from "../features/landing/introduction.tsx";
import styles from "../features/landing/landing.module.css";
import { definePage } from "../features/shell/site-page.ts";

export default definePage({
  title: "GPUs",
  className: styles.page,
  Static: Hero,
  Live: dynamic(async () => (await import("../features/landing/market-section.tsx")).MarketSection, {
    ssr: false,
  }),
  Below: Introduction,
});
