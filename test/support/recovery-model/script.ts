/** Tells one story move by move, under the rules of the simulation. It keeps its meaning when the random stories change. */
import { seeded } from '../random.ts';
import { type Fault, parseCommand, Story } from './simulate.ts';
import { type Data, type Host, World } from './world.ts';

/** Enough for all steps of a command, and too few for the timeout of one that waits. */
const MOVES = 40;

export class Script {
  readonly world: World;
  readonly story: Story;
  /** With the middle of each range, the operator is honest, and the daemon takes no backup. */
  readonly #random = { ...seeded(1), below: (bound: number): number => Math.floor(bound / 2) };

  constructor(voters: number, learners = 0) {
    const seats = Array.from({ length: voters + learners }, (_, index) => ({ name: `n${index + 1}`, learner: index >= voters }));
    this.world = new World(this.#random, seats);
    this.story = new Story(this.world, new Map());
  }

  suffer(name: string, ...faults: Fault[]): void {
    for (const fault of faults) this.story.suffer(this.world.host(name), fault);
    this.story.check();
  }

  /**
   * Runs `recover` until it exits, waits for another host, or meets the condition.
   * @returns its output
   */
  recover(name: string, args = '', until?: (host: Host) => boolean): string {
    const { trace } = this.world;
    const start = trace.length;
    this.story.type({ host: this.world.host(name), command: parseCommand(args) });
    this.proceed(name, until);
    return trace.slice(start).join('\n');
  }

  proceed(name: string, until?: (host: Host) => boolean): void {
    const host = this.world.host(name);
    for (let move = 0; move < MOVES; move++) {
      if (until?.(host) === true) return;
      this.story.advance(host);
      this.story.check();
    }
  }

  /** Boots a host, even one that was declared lost. */
  revive(name: string): void {
    Object.assign(this.world.host(name), { isUp: true, isDead: false });
  }

  copyData(name: string): Data {
    return { ...this.world.host(name).data! };
  }

  /** An operator manually replaces the content of the data directory. */
  overwriteData(name: string, data: Data): void {
    this.world.isManual = true;
    this.world.isTampered = true;
    Object.assign(this.world.host(name).data!, data);
  }

  clusterOn(name: string): string {
    return this.world.host(name).data!.clusterId;
  }

  /** Returns the hosts of each cluster that has a quorum. */
  writable(): string[] {
    return this.world.quorums().map((group) => group.map(({ name }) => name).join());
  }

  /** Follows the advice in a random order, and checks the writes of the final cluster. */
  finish(): void {
    Object.assign(this.#random, seeded(1));
    this.story.followAdvice();
    this.story.checkEnd();
  }
}
