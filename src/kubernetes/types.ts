/** JSON data as in the Kubernetes API. Integers beyond 2^53 are bigints. */
export type Json = Scalar | readonly Json[] | JsonObject;

export type Scalar = null | boolean | number | bigint | string;

export interface JsonObject {
  readonly [name: string]: Json;
}

/** What the API server stored under a key. */
export type Stored = StoredObject | EncryptedValue;

export interface StoredObject {
  readonly sealed?: undefined;
  readonly apiVersion: string;
  readonly kind: string;
  /** Empty for cluster-scoped objects. */
  readonly namespace: string;
  readonly name: string;
  readonly encoding: 'protobuf' | 'json' | 'cbor';
  /** The object, including apiVersion and kind, with its fields in API order. */
  readonly data: JsonObject;
  /**
   * The fields that are not in the field table because a newer Kubernetes release wrote them. Each entry has the path
   * and number, such as `spec.template.#42`. `data` holds such a field under `#42`, as base64. `#damaged` holds the
   * rest of a message after damaged bytes.
   */
  readonly unknown: readonly string[];
}

/** A value that the API server encrypted at rest. */
export interface EncryptedValue {
  /** The provider, version and key name, such as `aescbc:v1:key1`. */
  readonly sealed: string;
}

/** A resource type, as API discovery describes it. */
export interface Resource {
  /** Empty for the core group. */
  readonly group: string;
  readonly version: string;
  readonly kind: string;
  /** As in `kubectl get deployments`. */
  readonly plural: string;
  readonly singular: string;
  readonly shortNames: readonly string[];
  readonly namespaced: boolean;
  /** The storage path under `/registry/`, without leading or trailing slashes, such as `services/specs`. */
  readonly path: string;
  /** The API server's prefix, if it is not `/registry`. */
  readonly registry?: string;
}
