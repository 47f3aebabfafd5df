/** Parses the XML documents of a bucket that the SDK cannot read, or reads only in part. */
import { asError, WardenError } from '../../errors.ts';

export interface XmlElement {
  readonly name: string;
  readonly text: string;
  readonly children: readonly XmlElement[];
}

/** The parser's form of a node has one field: the name of an element with its nodes, or `#text` with a string. */
interface ParsedNode {
  readonly [name: string]: string | readonly ParsedNode[];
}

/** Spaces may be part of a prefix. Only `htmlEntities` enables numeric character references. */
const OPTIONS = { preserveOrder: true, parseTagValue: false, trimValues: false, ignorePiTags: true, htmlEntities: true } as const;

/**
 * @returns the document, as an element without a name
 * @throws WardenError `store-unavailable`
 */
export async function parseXml(xml: string): Promise<XmlElement> {
  const { XMLParser } = await import('fast-xml-parser');
  try {
    return elementOf('', new XMLParser(OPTIONS).parse(xml) as ParsedNode[]);
  } catch (cause) {
    throw new WardenError('store-unavailable', `the response of the bucket is not valid XML: ${asError(cause).message}`, { cause });
  }
}

/** Returns the elements at any depth, in document order. */
export function descendantsOf({ children }: XmlElement): XmlElement[] {
  return children.flatMap((child) => [child, ...descendantsOf(child)]);
}

export function findElements(parent: XmlElement, name: string): XmlElement[] {
  return descendantsOf(parent).filter((element) => element.name === name);
}

function elementOf(name: string, nodes: readonly ParsedNode[]): XmlElement {
  let text = '';
  const children: XmlElement[] = [];
  for (const [key, content] of nodes.flatMap((node) => Object.entries(node))) {
    if (typeof content === 'string') text += content;
    else children.push(elementOf(key, content));
  }
  return { name, text, children };
}
