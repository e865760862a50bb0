/** Runs `run` every `periodMs` milliseconds until it says false; never keeps the process alive. */
export function pulse(periodMs: number, run: () => boolean): void {
  const timer = setInterval(() => {
    if (!run()) clearInterval(timer)
  }, periodMs)
  timer.unref()
}
