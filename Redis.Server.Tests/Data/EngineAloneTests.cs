using NUnit.Framework;
using Redis.Server.Engine;

namespace Redis.Server.Tests.Data;

/// <summary>The engine needs no node: entries go in, and replies come out.</summary>
public sealed class EngineAloneTests
{
    [Test]
    public void An_entry_changes_the_state_and_leaves_a_reply()
    {
        CommandRunner engine = new(EngineState.Create());
        engine.Prepare("*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"u8.ToArray());
        engine.Apply(new EntryPosition(Term: 1, Index: 1), time: 1000);
        Assert.That(engine.Context.Reply.Written.ToArray(), Is.EqualTo(":1\r\n"u8.ToArray()));
    }

    [Test]
    public void The_engine_references_nothing_of_Raft() => Assert.That(
        typeof(CommandRunner).Assembly.GetReferencedAssemblies().Select(assembly => assembly.Name),
        Has.None.StartsWith("Raft.").And.None.StartsWith("System.Net"));
}
