using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>The leader's answers are found in the log by the entry and the number of the question.</summary>
internal sealed class ScriptQuestionTests
{
    /// <summary>As after a repair, whose snapshot is older than the state that it replaces.</summary>
    [Test]
    public void AnEntryThatIsAppliedAgain_AsksTheSameQuestions()
    {
        CommandContext context = EngineState.Create();
        using RespWriter reply = context.Reply;
        using Scripts scripts = Scripts.Of(context);
        KillingHost host = new();
        scripts.Monitor.Host = host;
        CommandRunner runner = new(context);
        byte[] script = RespClient.Request("EVAL", "while true do redis.sha1hex(string.rep('x', 99999)) end", "0");

        foreach (int ordinal in (int[])[0, 1, 0])
            runner.Apply(runner.Prepare(script), new EntryPosition(1, 7), time: 1, client: null, ordinal);

        Assert.That(host.Questions, Is.EqualTo([(7L, 1), (7L, 2), (7L, 1)]));
    }

    private sealed class KillingHost : IScriptHost
    {
        public List<(long Entry, int Number)> Questions { get; } = [];

        public long BusyThreshold => long.MaxValue;

        public long Milliseconds => 0;

        public bool IsLeader => false;

        public ScriptVerdict WaitForVerdict(long entry, int number)
        {
            Questions.Add((entry, number));
            return ScriptVerdict.Killed;
        }

        public byte[] WaitForLeaderReply(long entry, int number, byte[] localReply) => localReply;

        public void ServeOtherClients(bool isFirst) => throw new NotSupportedException();

        public IReadOnlyList<byte[]> GetCommandArguments() => [];
    }
}
