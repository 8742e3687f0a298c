// @ts-check
/** The code generator's model of a .proto file. */

/** @typedef {'int32' | 'int64' | 'uint32' | 'uint64' | 'bool' | 'string' | 'bytes'} Scalar */
/** @typedef {'number' | 'clamp' | 'bigint'} Range How a 64-bit field becomes a JavaScript value. */
/**
 * @typedef {object} Field
 * @property {string} name
 * @property {string} jsonName
 * @property {number} number
 * @property {'single' | 'optional' | 'repeated'} label
 * @property {Scalar | 'enum' | 'message'} kind
 * @property {Message | Enum | null} target
 * @property {string | null} oneof
 * @property {Range} range
 * @property {string[]} comment
 */
/** @typedef {{ name: string, number: number, comment: string[] }} EnumValue */
/**
 * @typedef {{ sort: 'enum', name: string, fullName: string, file: File, values: EnumValue[], comment: string[], identifier:
 * string }} Enum
 */
/**
 * @typedef {object} Message
 * @property {'message'} sort
 * @property {string} name
 * @property {string} fullName
 * @property {string} identifier Its name in TypeScript.
 * @property {File} file
 * @property {Field[]} fields
 * @property {Message[]} messages
 * @property {Enum[]} enums
 * @property {string[]} comment
 */
/**
 * @typedef {object} Method
 * @property {string} name
 * @property {{ stream: boolean, target: Message | null }} request
 * @property {{ stream: boolean, target: Message | null }} response
 * @property {string[]} http
 * @property {string[]} comment
 */
/** @typedef {{ name: string, fullName: string, methods: Method[], comment: string[] }} Service */
/**
 * @typedef {{ path: string, package: string, imports: string[], descriptor: Uint8Array, messages: Message[], enums: Enum[], services:
 * Service[] }} File
 */

/** Protobuf's JSON name: snake_case becomes camelCase. @param {string} name */
export const jsonName = (name) => name.replace(/_+(.?)/g, (_, letter) => String(letter).toUpperCase())

/** Every message of the file, outer ones first. @param {{ messages: Message[] }} scope @returns {Message[]} */
export const allMessages = (scope) => scope.messages.flatMap((message) => [message, ...allMessages(message)])

/** Every enum of the file. @param {File} file @returns {Enum[]} */
export const allEnums = (file) => [...file.enums, ...allMessages(file).flatMap((message) => message.enums)]
