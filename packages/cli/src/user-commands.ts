/** Declares the auth, user and role commands. Their implementation is loaded on demand. */
import type { Command } from 'commander'
import type { Io } from './io.js'
import type { Choose, WithCommon } from './command-types.js'

const load = () => import('./commands/user.js')

export function addUsers(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  addAuth(program, io, choose, withCommon)
  addUser(program, io, choose, withCommon)
  addRole(program, io, choose, withCommon)
}

function addAuth(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  const auth = program.command('auth').description('Enable, disable or check authentication.')
  withCommon(auth.command('status'), [{ does: 'check the current state', line: 'balsactl auth status' }])
    .description('Show whether authentication is enabled.')
    .action(choose('auth status', async (flags) => (await load()).status(flags, io)))
  withCommon(auth.command('enable'), [
    { does: 'create the root user first', line: 'balsactl user add root && balsactl user grant-role root root && balsactl auth enable' },
  ])
    .description('Enable authentication. Clients must then log in, and their roles decide what they may do (RBAC).')
    .action(choose('auth enable', async (flags) => (await load()).enable(flags, io)))
  withCommon(auth.command('disable'), [{ does: 'give every client full access', line: 'balsactl auth disable --user root' }])
    .description('Disable authentication. Users and roles are kept.')
    .action(choose('auth disable', async (flags) => (await load()).disable(flags, io)))
}

function addUser(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  const user = program.command('user').description('Manage users.')
  withCommon(user.command('add'), [
    { does: 'prompt for the password', line: 'balsactl user add ann' },
    { does: 'from a file', line: 'balsactl user add ann < password.txt' },
  ])
    .description('Add a user. The password is read from the first line of standard input.')
    .argument('<name>')
    .option('--no-password', 'allow login only with a client certificate for this name')
    .action(choose('user add', async (flags, [name = '']) => (await load()).addUser(name, flags, io)))
  withCommon(user.command('password'), [{ does: "also invalidates the user's tokens", line: 'balsactl user password ann' }])
    .description("Change a user's password. It is read from the first line of standard input.")
    .argument('<name>')
    .action(choose('user password', async (flags, [name = '']) => (await load()).setPassword(name, flags, io)))
  withCommon(user.command('delete'), [{ does: "also ends the user's open watches", line: 'balsactl user delete ann' }])
    .description('Delete a user.')
    .argument('<name>')
    .action(choose('user delete', async (flags, [name = '']) => (await load()).deleteUser(name, flags, io)))
  withCommon(user.command('list'), [{ does: 'list all users', line: 'balsactl user list' }])
    .description('List users and their roles.')
    .action(choose('user list', async (flags) => (await load()).listUsers(flags, io)))
  withCommon(user.command('grant-role'), [{ does: 'give ann the permissions of reader', line: 'balsactl user grant-role ann reader' }])
    .description('Grant a role to a user. The root role allows everything.')
    .argument('<name>')
    .argument('<role>')
    .action(choose('user grant-role', async (flags, [name = '', role = '']) => (await load()).grantRole(name, role, flags, io)))
  withCommon(user.command('revoke-role'), [{ does: 'also applies to open watches', line: 'balsactl user revoke-role ann reader' }])
    .description('Revoke a role from a user.')
    .argument('<name>')
    .argument('<role>')
    .action(choose('user revoke-role', async (flags, [name = '', role = '']) => (await load()).revokeRole(name, role, flags, io)))
}

const withRange = (command: Command): Command =>
  command
    .option('--prefix', 'select all keys that start with KEY')
    .option('--from', 'select all keys from KEY onwards')
    .option('--to <end>', 'select the keys from KEY up to, but not including, END')
    .option('--hex', 'KEY is hexadecimal')
    .option('--base64', 'KEY is base64')

function addRole(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  const role = program.command('role').description('Manage roles and permissions (RBAC).')
  withCommon(role.command('add'), [{ does: 'a new role has no permissions', line: 'balsactl role add reader' }])
    .description('Add a role.')
    .argument('<role>')
    .action(choose('role add', async (flags, [name = '']) => (await load()).addRole(name, flags, io)))
  withCommon(role.command('delete'), [{ does: 'also revokes it from all users', line: 'balsactl role delete reader' }])
    .description('Delete a role.')
    .argument('<role>')
    .action(choose('role delete', async (flags, [name = '']) => (await load()).deleteRole(name, flags, io)))
  withCommon(role.command('list'), [{ does: 'list all roles', line: 'balsactl role list' }])
    .description('List roles and their permissions.')
    .action(choose('role list', async (flags) => (await load()).listRoles(flags, io)))
  withCommon(withRange(role.command('grant')), [
    { does: 'all keys under a prefix', line: 'balsactl role grant reader read --prefix config/' },
    { does: 'one key', line: 'balsactl role grant editor readwrite greeting' },
  ])
    .description('Grant a role access to a key or range.')
    .argument('<role>')
    .argument('<access>', 'read, write or readwrite')
    .argument('<key>')
    .action(
      choose('role grant', async (flags, [name = '', access = '', key = '']) => (await load()).grant({ name, access, key }, flags, io)),
    )
  withCommon(withRange(role.command('revoke')), [
    { does: 'name the range exactly as it was granted', line: 'balsactl role revoke reader --prefix config/' },
  ])
    .description("Revoke a role's access to a key or range.")
    .argument('<role>')
    .argument('<key>')
    .action(choose('role revoke', async (flags, [name = '', key = '']) => (await load()).revoke(name, key, flags, io)))
}
