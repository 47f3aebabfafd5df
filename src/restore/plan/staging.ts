/** Builds the commands that write to the staging directory of a plan. Only the user who runs them can read it. */
import type { Command } from '../../step.ts';
import { quote } from '../../util/quote.ts';
import { described, group, or, runBy } from '../../util/script.ts';
import { sshTo } from './shell.ts';

/**
 * A step can be repeated, so the directory may exist. Its name is no secret once a step has run on one host, so its owner
 * is checked. `stat` does not follow a link, and the sticky bit of the parent keeps other users from renaming the directory.
 * An operator may run only some steps with sudo, and the directory may already hold the safety backup.
 */
function creationOf(directory: string): Command[] {
  const isOwn = 'stat -c %u $dir | grep -qx -e $(id -u) -e "$SUDO_UID"';
  const refuse = group([
    'echo "$dir belongs to $(stat -c %U $dir). If that is you, run this step as that user." >&2',
    'echo "Otherwise, on $(uname -n), run: sudo rm -rf $dir" >&2',
    'exit 1',
  ]);
  return [`umask 077; dir=${quote(directory)}`, 'mkdir -p $dir', or(isOwn, refuse)];
}

/** Creates the directory, and then runs the command. Its own shell keeps the umask out of the operator's. */
export function inStagingDir(directory: string, then: Command): Command {
  return runBy('sh -c', [...creationOf(directory), then]);
}

/** Like {@link inStagingDir}, on another host. */
export function inStagingDirOn(host: string, directory: string, then: Command): Command {
  return runBy(sshTo(host), [...creationOf(directory), then]);
}

export function exportToStagingDir(directory: string, exportCommand: Command): Command {
  return described('Export the data to a file that only you can read.', inStagingDir(directory, exportCommand));
}

/** Builds a command that writes its standard input to a file in the staging directory of another host. */
export function receiveOn(host: string, directory: string, file: string): Command {
  return inStagingDirOn(host, directory, `cat > ${quote(file)}`);
}

export function removalOf(directory: string): string {
  return `rm -rf ${quote(directory)}`;
}

export function removalNoteOf(directory: string): string {
  return `this removes everything in ${directory}, including the backups and snapshots that were saved there`;
}

/** Returns the file to which a plan saves a member's data. */
export function savedDataIn(directory: string): string {
  return `${directory}/survivor.db`;
}
