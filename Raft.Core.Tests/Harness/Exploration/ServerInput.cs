namespace Raft.Core.Tests.Harness;

/// <summary>Something that happens to one explored server. Inputs are compared by reference.</summary>
internal sealed class ServerInput(int node, string name, Action<ExploredServer> run)
{
    public int Node => node;

    public Action<ExploredServer> Run => run;

    /// <summary>Parses a verb, its node, and its arguments. searches.txt explains the verbs.</summary>
    public static ServerInput Parse(string text)
    {
        string[] words = text.Split(' ');
        int[] numbers = [.. words.Skip(2).Select(Search.Number)];
        return new ServerInput(Search.Number(words[1]), text, (words[0], numbers) switch
        {
            ("write", []) => host => host.Write(forwardedBy: 0),
            ("write", [int from]) => host => host.Write(from),
            ("read", []) => host => host.Read(),
            ("campaign", []) => host => host.Server.Campaign(),
            ("round", []) => host => host.Server.BeginRound(),
            ("tick", [int time]) => host => host.Server.Periodic(TimeSpan.FromMilliseconds(time)),
            ("disconnect", [int peer]) => host => host.Server.PeerDisconnected(peer),
            ("pipeline", [int peer]) => host => host.Server.SetPipelineDepth(peer, 2),
            ("transfer", [int peer]) => host => host.Server.TransferLeadership(peer),
            ("remove", [int member]) => host => host.Server.RemoveMember(member, out _),
            ("promote", [int member]) => host => host.Server.ChangeRole(member, MemberRole.Voter, out _),
            ("replace", _) => host => host.Server.ReplaceVoters(
                [.. numbers.Where(id => id > 0)], [.. numbers.Where(id => id < 0).Select(id => -id)], out _),
            ("snapshot", []) => host => host.TakeSnapshot(),
            ("cut", []) => host => host.CutPower(),
            ("backup", []) => host => host.CopyDisk(),
            ("restore", []) => host => host.RestoreDisk(),
            ("wipe", []) => host => host.WipeDisk(),
            _ => throw new FormatException($"Not an input: {text}"),
        });
    }

    public override string ToString() => name;
}
