/** Takes one installation through the calendar, and then through its incidents. */
import { cpSync, rmSync } from 'node:fs';
import type { BackupResult } from '../../../src/backup/backup.ts';
import type { JobKind } from '../../../src/daemon/jobs/registry.ts';
import { WardenError } from '../../../src/errors.ts';
import { timeOfId } from '../../../src/format/ids.ts';
import { evaluateAlerts } from './alerts.ts';
import { hasExpired } from './bucket.ts';
import type { CalendarHour } from './calendar.ts';
import { DAY_MS, HOUR_MS, jumpTo, redate } from './clock.ts';
import { DaemonRunner } from './daemon-runner.ts';
import { countChecks, listFiles } from './files.ts';
import { endIncident, type Incident } from './incidents.ts';
import { checkRestore, compareStores, measureUsage, offsiteOf, writeWorkload } from './inspect.ts';
import type { Monitoring } from './installations.ts';
import { aroundEachJob } from './jobs.ts';
import { createJobRunner, createTimerRunner } from './once-runners.ts';
import { printLine } from './output.ts';
import { keptBy, type TakenBackup } from './retention-model.ts';
import { notificationsOf } from './signals.ts';
import type { Site } from './site.ts';
import type { Runner, Scrape, Signal, Violation } from './types.ts';
import { boundedViolations, loudViolations, type MeasuredHour, quietViolations, reportsIn, surplusCheckViolations } from './verdicts.ts';

interface RecordedHour {
  readonly hourMs: number;
  readonly incident: Incident | undefined;
  readonly signals: Signal[];
  readonly scrape: Scrape;
}

/** The operator must know by then. */
const INCIDENT_HOURS = 3;
const LOCK_HELD_MS = 1_000;

export class Life {
  readonly #site: Site;
  readonly #monitoring: Monitoring;
  readonly #runner: Runner;
  readonly #hours: RecordedHour[] = [];
  /** What the stores should hold, oldest first. */
  #expected: TakenBackup[] = [];
  #expectedBeforeHour: readonly TakenBackup[] = [];
  #hourMs = 0;

  constructor(site: Site, monitoring: Monitoring) {
    this.#site = site;
    this.#monitoring = monitoring;
    this.#runner = createRunner(site, monitoring);
  }

  async run(calendar: readonly CalendarHour[], incidents: readonly Incident[]): Promise<Violation[]> {
    aroundEachJob((kind, run) => this.#runJob(kind, run));
    try {
      const violations = await this.#runCalendar(calendar);
      for (const incident of incidents) await this.#runIncident(incident);
      return [...violations, ...this.#evaluateSignals(incidents)];
    } finally {
      await this.#runner.stop();
    }
  }

  async #runCalendar(calendar: readonly CalendarHour[]): Promise<Violation[]> {
    const site = this.#site;
    const { requests } = site.bucket.proxy;
    const violations: Violation[] = [];
    const measured: MeasuredHour[] = [];
    for (const { hourMs, events } of calendar) {
      const earlierRequests = requests.length;
      const { signals } = await this.#runHour(hourMs);
      violations.push(...compareStores(site, this.#expected, this.#keptBeforeCopies(), hourMs));
      violations.push(...surplusCheckViolations(countChecks(site.bucket.directory), hourMs));
      measured.push({ hourMs, keptBackups: this.#expected.length, usage: await measureUsage(site, requests.slice(earlierRequests)) });
      for (const event of events) signals.push(...(await event(site, this.#runner)));
    }

    const oldest = this.#expected[0];
    if (oldest === undefined) throw new Error(`no backup was taken: ${JSON.stringify(this.#hours[0]?.signals)}`);
    const usage = Object.entries(measured.at(-1)!.usage).map(([resource, amount]) => `${amount} ${resource}`);
    printLine(`${this.#expected.length} backups since ${oldest.id}; in the last hour: ${usage.join(', ')}`);
    return [...violations, ...boundedViolations(measured), ...(await checkRestore(site, oldest))];
  }

  /** Starts a day later, when a verification is due. */
  async #runIncident(incident: Incident): Promise<void> {
    incident.begin(this.#site);
    let startMs = this.#hourMs + DAY_MS;
    while (incident.needsRemoval === true && !this.#isRemovalDue(startMs)) {
      await this.#runHour(startMs, incident);
      startMs += DAY_MS;
    }
    for (let hour = 0; hour < INCIDENT_HOURS; hour++) await this.#runHour(startMs + hour * HOUR_MS, incident);
    endIncident(this.#site);
  }

  #isRemovalDue(hourMs: number): boolean {
    const all = [...this.#expected, { id: 'next', timeMs: hourMs, hourMs }];
    return keptBy(this.#site.config.clusters['main']!.retention, all).length < all.length;
  }

  async #runHour(hourMs: number, incident?: Incident): Promise<RecordedHour> {
    const site = this.#site;
    await writeWorkload(site, hourMs);
    this.#hourMs = hourMs;
    jumpTo(hourMs);
    this.#expireBackups();
    this.#expectedBeforeHour = this.#expected;
    const { signals, scrape } = await this.#runner.runHour(hourMs);
    site.bucket.redateUploads();
    if (site.installation.isMovedOffsite === true) moveOffsite(site);
    const hour = { hourMs, incident, scrape, signals: [...signals, ...notificationsOf(site.webhookCalls.splice(0))] };
    this.#hours.push(hour);
    return hour;
  }

  /**
   * A host prunes its directory before it copies the backups that the other hosts have taken in this hour. Without them,
   * the older backups count as some minutes younger, so one at the limit of `keepWithin` stays until the next run.
   */
  #keptBeforeCopies(): TakenBackup[] {
    const { hosts, config } = this.#site;
    if (hosts.length === 1) return this.#expected;
    return keptBy(config.clusters['main']!.retention, [...this.#expectedBeforeHour, ...this.#expected.slice(-1)]);
  }

  #expireBackups(): void {
    const { expiryDays } = this.#site.installation;
    if (expiryDays === undefined) return;
    this.#site.bucket.applyLifecycle();
    this.#expected = this.#expected.filter(({ timeMs }) => !hasExpired(timeMs, expiryDays, Date.now()));
  }

  async #runJob(kind: JobKind, run: () => Promise<unknown>): Promise<unknown> {
    const { crashingJobs, hosts } = this.#site;
    if (crashingJobs.has(kind)) throw new WardenError('job-crashed', `the ${kind} job was killed`);
    const result = await run();
    if (kind === 'backup') this.#expectBackup(result as BackupResult);
    for (const file of hosts.flatMap(({ disk }) => listFiles(disk))) redate(file);
    return result;
  }

  #expectBackup({ id, outcome }: BackupResult): void {
    if (outcome === 'skipped') return;
    const { config } = this.#site;
    // A backup with newer data never counts as older.
    const timeMs = Math.max(timeOfId(id)!, this.#expected.at(-1)?.timeMs ?? 0);
    // A host that has waited for the lock continues after the backup that held it.
    if (Date.now() <= timeMs) jumpTo(timeMs + LOCK_HELD_MS);
    const all = [...this.#expected, { id, timeMs, hourMs: this.#hourMs }];
    this.#expected = keptBy(config.clusters['main']!.retention, all);
  }

  #evaluateSignals(incidents: readonly Incident[]): Violation[] {
    const alerts = evaluateAlerts(this.#monitoring.rules, this.#hours, this.#site.directory);
    const hours = this.#hours.map((hour, index) => ({ ...hour, signals: [...hour.signals, ...alerts[index]!] }));
    const during = (wanted: Incident | undefined): RecordedHour[] => hours.filter(({ incident }) => incident === wanted);
    for (const incident of incidents) {
      const reports = reportsIn(during(incident)).filter((name) => incident.reportedAs.test(name));
      printLine(`${incident.name}: ${reports.join(', ') || 'not reported'}`);
    }
    return [...quietViolations(during(undefined)), ...incidents.flatMap((incident) => loudViolations(incident, during(incident)))];
  }
}

function createRunner(site: Site, monitoring: Monitoring): Runner {
  const { runner } = site.installation;
  if (runner === 'daemon') return new DaemonRunner(site);
  return runner === 'timer' ? createTimerRunner(site) : createJobRunner(site, monitoring);
}

/** Moves the files and leaves the directories, as `rclone move` does. */
function moveOffsite(site: Site): void {
  const { disk } = site.hosts[0]!;
  cpSync(disk, offsiteOf(site), { recursive: true });
  for (const file of listFiles(disk)) rmSync(file);
}
