using System.Reflection;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Engine;

/// <summary>The engine needs no node: entries go in, and replies come out.</summary>
public sealed class EngineAloneTests
{
    [Test]
    public void AnEntry_ChangesTheState_AndLeavesAReply()
    {
        CommandRunner engine = new(EngineState.Create());
        engine.Apply(engine.Prepare("*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"u8.ToArray()),
            new EntryPosition(Term: 1, Index: 1), time: 1000);
        Assert.That(engine.Context.Reply.Written.ToArray(), Is.EqualTo(":1\r\n"u8.ToArray()));
    }

    [Test]
    public void AHandler_CannotReadItsNodesObservers()
    {
        MemberInfo[] members = typeof(NodeObservers).GetMembers(
            BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance | BindingFlags.DeclaredOnly);
        Assert.That(members.Where(member => member is not ConstructorInfo), Is.Not.Empty.And.All.Matches<MemberInfo>(
            member => member is MethodInfo method && method.ReturnType == typeof(void)
                && !method.GetParameters().Any(parameter => parameter.ParameterType.IsByRef)));
    }

    [Test]
    public void ARead_LeavesNothingForTheNextEntry([Values] bool isRaftEntry)
    {
        CommandRunner engine = new(EngineState.Create());
        RequestHeaders headers = new() { Limits = new ScriptLimits(1, 1), Flags = new() { IsOutOfMemory = true } };
        byte[] read = headers.Wrap("*1\r\n$6\r\nDBSIZE\r\n"u8);
        engine.Read(engine.Prepare(read), default, 0, 0, isByClusterTime: true, client: null, skipsWriteBack: true);
        Assert.That(engine.Context.Request.Flags.IsOutOfMemory);

        if (isRaftEntry)
            engine.ApplyRaftEntry(new EntryPosition(1, 1), time: 1000, beginsTerm: true);
        else
            engine.Apply(engine.Prepare(EntryPayload.TickBytes), new EntryPosition(1, 1), time: 1000);

        Assert.That(engine.Context.Request, Is.EqualTo(new CurrentRequest()));
    }

    [Test]
    public void TheEngine_ReferencesNothingOfRaft() => Assert.That(
        typeof(CommandRunner).Assembly.GetReferencedAssemblies().Select(assembly => assembly.Name),
        Has.None.StartsWith("Raft.").And.None.StartsWith("System.Net"));
}
