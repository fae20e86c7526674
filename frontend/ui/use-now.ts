import { useEffect, useState } from "react";

const seconds = () => Math.floor(Date.now() / 1_000);

/** This browser's clock, Unix seconds, ticking. */
export function useNow(): number {
  const [now, setNow] = useState(seconds);
  useEffect(() => {
    const timer = setInterval(() => setNow(seconds()), 1_000);
    return () => clearInterval(timer);
  }, []);
  return now;
}
