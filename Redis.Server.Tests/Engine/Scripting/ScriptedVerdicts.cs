using Redis.Server.Engine.Scripting;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>Stands for the log, from which a paused script gets its verdicts.</summary>
internal sealed class ScriptedVerdicts(Func<ScriptVerdict> decide) : IScriptHost
{
    public long BusyThreshold => long.MaxValue;

    public long Milliseconds => Environment.TickCount64;

    public bool IsLeader => true;

    public ScriptVerdict WaitForVerdict(long entry, int number) => decide();

    public byte[]? WaitForLeaderReply(long entry, int number, byte[] localReply) => localReply;

    public void ServeOtherClients(bool isFirst)
    {
    }

    public IReadOnlyList<byte[]> GetCommandArguments() => [];
}
