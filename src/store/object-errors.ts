/** Object errors, with the same text for all store types. `where` is the location of the store. */
import { WardenError } from '../errors.ts';

export function missing(where: string, key: string, cause?: unknown): WardenError {
  return new WardenError('object-missing', `${where}: ${key} does not exist`, { cause });
}

export function deletedMeanwhile(where: string, key: string, cause: unknown): WardenError {
  return new WardenError('object-missing', `${where}: ${key} was deleted while it was being read`, { cause });
}

export function alreadyExists(where: string, key: string): WardenError {
  return new WardenError('object-exists', `${where}: ${key} already exists, and etcd-warden never overwrites an object`);
}

export function replaced(where: string, key: string, cause?: unknown): WardenError {
  return new WardenError('verification-failed', `${where}: ${key} was replaced while it was being read`, { cause });
}

export function tooShort(where: string, key: string, size: number, end: number): WardenError {
  return new WardenError('verification-failed', `${where}: ${key} has at most ${size} bytes, but should have at least ${end}`, {
    hint: 'the object was truncated or replaced; verify this backup and its other copies',
  });
}

/** The caller limits how much it can hold in memory. */
export function tooLong(where: string, key: string, length: number, limit: number): WardenError {
  return new WardenError('refused', `${where}: ${key} has ${length} bytes, which exceeds the limit of ${limit} for this read`);
}
