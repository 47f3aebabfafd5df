/** Advances the shifted clock, and scrapes all daemons and members after each step, as Prometheus would. */
import { jumpTo, MINUTE_MS, redate, START_MS } from '../../../tools/soak/year/clock.ts';
import { listFiles } from '../../../tools/soak/year/files.ts';
import { waitUntilIdle } from '../../../tools/soak/year/in-process-daemon.ts';
import { samplesOf } from '../../../tools/soak/year/signals.ts';
import type { Scrape } from '../../../tools/soak/year/types.ts';
import type { Installation } from './installation.ts';

export interface TimedScrape {
  /** Since `START_MS`. */
  readonly minute: number;
  readonly scrape: Scrape;
}

type Sample = [series: string, value: number];

export class Recorder {
  readonly scrapes: TimedScrape[] = [];
  readonly #installations: readonly Installation[];

  constructor(installations: readonly Installation[]) {
    this.#installations = installations;
  }

  get minute(): number {
    return Math.floor((Date.now() - START_MS) / MINUTE_MS);
  }

  /** @param step the minutes between two probes of a daemon. Longer steps save time while nothing changes. */
  async pass(minutes: number, step = 1): Promise<void> {
    const endMinute = this.minute + minutes;
    await this.#settle();
    while (this.minute < endMinute) {
      const minute = Math.min(endMinute, (Math.floor(this.minute / step) + 1) * step);
      jumpTo(START_MS + minute * MINUTE_MS);
      await this.#settle();
      this.scrapes.push({ minute, scrape: await this.#scrape() });
    }
  }

  async #settle(): Promise<void> {
    await waitUntilIdle(this.#installations.flatMap(({ daemons }) => daemons));
    for (const { bucket, disk } of this.#installations) {
      bucket?.redateUploads();
      for (const file of listFiles(disk)) redate(file);
    }
  }

  async #scrape(): Promise<Scrape> {
    const samples: Sample[] = [];
    for (const { name, daemons, cluster } of this.#installations) {
      for (const [index, daemon] of daemons.entries()) {
        const exposition = daemon.isRunning ? `${await daemon.scrape()}\nup 1` : 'up 0';
        samples.push(...samplesOfTarget(exposition, 'etcd-warden', `${name}-${index}`));
      }
      for (const member of cluster.members)
        samples.push(...samplesOfTarget(await scrapeMember(member.direct), `${name}-etcd`, `${name}-${member.name}`));
    }
    return new Map(samples);
  }
}

function samplesOfTarget(exposition: string, job: string, instance: string): Sample[] {
  return samplesOf(exposition, instance).map(([series, value]) => [series.replace('{', `{job="${job}",`), value]);
}

/** Leaves out the counters and histograms of etcd, because they follow the real clock. */
async function scrapeMember(url: string): Promise<string> {
  const response = await fetch(`${url}/metrics`).catch(() => undefined);
  if (response === undefined) return 'up 0';
  const [hasLeader] = /^etcd_server_has_leader \d$/m.exec(await response.text())!;
  return `${hasLeader}\nup 1`;
}
