using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Frontend.Requests;
using Redis.Server.Protocol;
using Redis.Server.Proxy;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>The proxy cannot see the server's table of commands, so its own must agree with it.</summary>
internal sealed class CommandRowsTests
{
    // These act on the cluster or on one node, and are never resent.
    private const string ForOperators =
        @"^(raft\.|replicaof|slaveof|function\|(kill|stats)|script\|(kill|debug))|\|help$";

    private static IEnumerable<Command> All => Workload.Table.Commands
        .SelectMany(command => command.Subcommands.Count > 0 ? command.Subcommands : [command]);

    private static IEnumerable<Command> OfData => All.Where(command => command is not LocalCommand
        && RowOf(command).Verb is Verb.Other or Verb.ReadStream or Verb.Watch
        && !System.Text.RegularExpressions.Regex.IsMatch(command.FullName, ForOperators));

    [Test]
    public void EveryWrite_GetsAToken_AndEveryReadIsKnownAsOne() => Assert.That(
        from command in OfData
        let writes = (command.EntersLog || command.MayWrite) && !command.Has(CommandFlags.ReadOnly)
        where RowOf(command).Kind != (writes ? CallKind.Write : CallKind.Read)
        select command.FullName,
        Is.Empty);

    [Test]
    public void NoLocalCommand_GetsAToken() => Assert.That(
        from command in All
        where command is LocalCommand { Handler: null } || command.Has(CommandTraits.NodeLocalReply)
        where RowOf(command).Kind == CallKind.Write
        select command.FullName,
        Is.Empty);

    [Test]
    public void PopsAndBlockingCommands_AreKnown() => Assert.That(
        from command in OfData
        let row = RowOf(command)
        let alwaysPops = command.PopsIf == Command.Always && !row.Has(CallTraits.Script)
        where (alwaysPops && !row.Has(CallTraits.Pops))
            || command.Has(CommandFlags.Blocking) != row.Has(CallTraits.Blocks)
        select command.FullName,
        Is.Empty);

    private static CommandRow RowOf(Command command)
    {
        CommandArgs args = RequestParser.ArgsOf(Frames.Request(command.FullName.ToUpperInvariant().Split('|')));
        return CommandRows.Find(ref args, out _);
    }
}
