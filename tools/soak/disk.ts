/**
 * Imitates a disk that can be unmounted, without root: the store's path is a link to the volume or to an empty directory.
 * To etcd-warden, that looks like a bind mount. An empty directory at the volume's own path would be an emptied store
 * instead, in which backups go on.
 */
import { mkdirSync, readdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';

export class Disk {
  readonly path: string;
  readonly #volume: string;
  readonly #mountPoint: string;

  constructor(path: string) {
    this.path = path;
    this.#volume = `${path}-volume`;
    this.#mountPoint = `${path}-mount-point`;
    for (const directory of [this.#volume, this.#mountPoint]) mkdirSync(directory, { mode: 0o700 });
    this.mount();
  }

  /** @throws if a directory was created in place of the removed path */
  mount(): void {
    this.#linkTo(this.#volume);
  }

  unmount(): void {
    this.#linkTo(this.#mountPoint);
  }

  removePath(): void {
    rmSync(this.path);
  }

  /** Lists what was written while the disk was not mounted. */
  listHiddenFiles(): string[] {
    return readdirSync(this.#mountPoint, { recursive: true, encoding: 'utf8' });
  }

  #linkTo(target: string): void {
    const link = `${this.path}-link`;
    symlinkSync(target, link);
    renameSync(link, this.path);
  }
}
