// @ts-check

/** A chart keeps an hour of points, one every two seconds. */
const POINTS_MAX = 1_800

/** A line chart over time. It draws nothing if uPlot is not loaded. */
export class Chart {
  /** @type {[number[], (number | null)[]]} */
  #data = [[], []]
  /** @type {import('uplot') | undefined} */
  #plot

  /**
   * @param {HTMLElement} target
   * @param {string} label
   */
  constructor(target, label) {
    const { uPlot } = /** @type {{ uPlot?: typeof import('uplot') }} */ (/** @type {unknown} */ (globalThis))
    if (uPlot === undefined) return
    const axis = {
      stroke: () => color('--quiet'),
      grid: { stroke: () => color('--line'), width: 1 },
      ticks: { show: false },
    }
    this.#plot = new uPlot(
      {
        width: target.clientWidth,
        height: 160,
        legend: { show: false },
        // The label of the last time can extend beyond the right edge of the chart.
        padding: [null, 32, null, null],
        cursor: { drag: { x: false, y: false } },
        scales: { y: { range: (_plot, _low, high) => [0, Math.max(1, high * 1.1)] } },
        axes: [
          { ...axis, space: 90, size: 30, values: times },
          { ...axis, size: 56 },
        ],
        series: [
          {},
          {
            label,
            stroke: () => color('--accent'),
            width: 2,
            points: { show: false },
            fill: () => `${color('--accent')}22`,
          },
        ],
      },
      this.#data,
      target,
    )
    new ResizeObserver(() => {
      // The target has no width while another view is shown.
      if (target.clientWidth > 0) this.#plot?.setSize({ width: target.clientWidth, height: 160 })
    }).observe(target)
    matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => this.#plot?.redraw())
  }

  /** Whether the chart is drawn, which needs uPlot. */
  get isShown() {
    return this.#plot !== undefined
  }

  /**
   * Replaces the chart's points, to show the history.
   *
   * @param {readonly number[]} atMs
   * @param {readonly number[]} values
   */
  begin(atMs, values) {
    this.#data = [atMs.map(ms => ms / 1_000), [...values]]
  }

  /**
   * @param {number} atMs
   * @param {number | null} value null leaves a gap
   */
  add(atMs, value) {
    const [times, values] = this.#data
    times.push(atMs / 1_000)
    values.push(value)
    if (times.length > POINTS_MAX) {
      times.shift()
      values.shift()
    }
    this.#plot?.setData(this.#data)
  }
}

/**
 * The labels of the time axis.
 *
 * @param {import('uplot')} _plot
 * @param {readonly number[]} seconds
 */
function times(_plot, seconds) {
  const timeStyle = seconds.some(at => at % 60 !== 0) ? 'medium' : 'short'
  return seconds.map(at => new Date(at * 1_000).toLocaleTimeString([], { timeStyle }))
}

/** @param {string} name */
function color(name) {
  return getComputedStyle(document.documentElement).getPropertyValue(name).trim()
}
