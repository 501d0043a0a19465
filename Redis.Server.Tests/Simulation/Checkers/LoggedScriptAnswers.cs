using Raft.Core;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Tests.Simulation;

/// <summary>Gives the oracle's scripts the leader's verdicts and replies, which follow them in the log.</summary>
internal sealed class LoggedScriptAnswers(List<LogEntry> log) : IScriptHost
{
    public long BusyThreshold => long.MaxValue;

    public long Milliseconds => 0;

    public bool IsLeader => false;

    public ScriptVerdict WaitForVerdict(long entry, int number) =>
        ScriptAnswerPayload.Read(Find(entry, number)).Verdict;

    public byte[] WaitForLeaderReply(long entry, int number, byte[] localReply) =>
        ScriptAnswerPayload.Reply(Find(entry, number));

    public void ServeOtherClients(bool isFirst) => throw new NotSupportedException();

    public IReadOnlyList<byte[]> GetCommandArguments() => [];

    private ReadOnlySpan<byte> Find(long script, int number)
    {
        foreach (LogEntry entry in log.Skip((int)script))
        {
            if (entry is { Type: EntryType.Application, Payload.Span: [EntryPayload.ScriptAnswer, ..] }
                && ScriptAnswerPayload.Read(entry.Payload.Span) is var answer
                && (answer.Entry, answer.Number) == (script, number))
            {
                return entry.Payload.Span;
            }
        }

        throw new SimulationException("replicas differ", $"no node had question {number} of the script at {script}");
    }
}
