/** Something that asks for the attention of an operator. */
export interface Signal {
  readonly kind: 'exit' | 'notification' | 'alert' | 'warning' | 'advice';
  /** The exit code, the code of the notification, the name of the alert, or the message. */
  readonly name: string;
  readonly detail: string;
}

/** The values of Prometheus series, such as `up{job="a"}`. */
export type Scrape = ReadonlyMap<string, number>;

export interface HourResult {
  readonly signals: readonly Signal[];
  readonly scrape: Scrape;
}

/** Runs the product in one of the ways in which it is installed. */
export interface Runner {
  /** Does the work of the hour that the clock has just jumped to. */
  runHour(hourMs: number): Promise<HourResult>;
  /** Shuts the product down until the next hour. */
  stop(): Promise<void>;
}

export interface Violation {
  readonly promise: 'quiet' | 'loud' | 'kept' | 'bounded';
  /** Equal for all occurrences of one fault. */
  readonly what: string;
  readonly detail: string;
  readonly hourMs: number;
}
