using System.Diagnostics;
using Raft.Storage;

namespace Redis.Server.Tools;

/// <summary>A group as CLUSTER NODES shows it.</summary>
/// <param name="Id">Its cluster id.</param>
/// <param name="Nodes">Ids and addresses, the leader first if there is one.</param>
/// <param name="Slots">Such as 0-8191, or [42->-…] for one that is on its way.</param>
internal sealed record MappedGroup(string Id, IReadOnlyList<(string Id, string Address)> Nodes,
    IReadOnlyList<string> Slots)
{
    /// <summary>Whether keys of some slot are in two groups.</summary>
    public bool IsMoving => Slots.Any(slot => slot[0] == '[');

    public IReadOnlyList<string> Addresses => [.. Nodes.Select(node => node.Address)];

    /// <summary>The group with other slots.</summary>
    public ShardGroup With(IReadOnlyList<SlotRange> ranges) =>
        new(Id, ranges, [.. Nodes.Select(node => new ShardNode(node.Id, node.Address))]);

    /// <summary>All of them, with the one that was asked first.</summary>
    public static IReadOnlyList<MappedGroup> Parse(string text, out bool isFromLeader)
    {
        string[][] lines = [.. text.Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))];
        string[] own = Array.Find(lines, words => words[2].StartsWith("myself", StringComparison.Ordinal)) ?? [];
        isFromLeader = own.Length > 0 && Leads(own);
        return
        [
            .. lines.GroupBy(words => words[0][..ShardGroup.IdLength])
                .OrderBy(group => own.Length == 0 || !own[0].StartsWith(group.Key, StringComparison.Ordinal))
                .Select(group => new MappedGroup(group.Key,
                    [.. group.OrderBy(words => !Leads(words)).Select(words => (words[0], words[1].Split('@')[0]))],
                    [.. group.SelectMany(words => words.Skip(8))])),
        ];

        static bool Leads(string[] words) => words[2].Contains("master", StringComparison.Ordinal);
    }
}

/// <summary>All groups of a cluster, each as its own leader describes it.</summary>
internal static class ClusterMap
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan AnswerLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// Asks for all groups, in the order of their ids. One to which no other gives a slot need not answer.
    /// </summary>
    /// <param name="access">How to log in.</param>
    /// <param name="known">Some nodes of a group, and perhaps of others that it does not know yet.</param>
    /// <exception cref="IOException">A group has no leader, or its nodes do not answer; the message says why.</exception>
    public static IReadOnlyList<MappedGroup> Ask(NodeAccess access,
        params IReadOnlyList<IReadOnlyList<string>> known)
    {
        Dictionary<string, MappedGroup> found = new(StringComparer.Ordinal);
        HashSet<string> stopped = [];
        Queue<MappedGroup> left = new(
            known.Select(nodes => new MappedGroup("", [.. nodes.Select(address => ("", address))], [])));
        while (left.TryDequeue(out MappedGroup? group))
        {
            bool isEmpty = group is { Id.Length: > 0, Slots: [] };
            if (found.ContainsKey(group.Id) || (isEmpty && stopped.Contains(group.Id)))
                continue;

            IReadOnlyList<MappedGroup> all;
            try
            {
                all = AskLeader(access, group, isEmpty ? AnswerLimit : Patience);
            }
            catch (IOException) when (isEmpty)
            {
                stopped.Add(group.Id);
                continue;
            }

            found[all[0].Id] = all[0];
            foreach (MappedGroup other in all.Skip(1))
                left.Enqueue(other);
        }

        return [.. found.Values.OrderBy(group => group.Id, StringComparer.Ordinal)];
    }

    /// <summary>Queries the leader of the one group that these nodes belong to.</summary>
    /// <exception cref="IOException">The group has no leader, or its nodes do not reply.</exception>
    public static MappedGroup AskGroup(NodeAccess access, IReadOnlyList<string> addresses) =>
        AskLeader(access, new MappedGroup("", [.. addresses.Select(address => ("", address))], []), Patience)[0];

    /// <summary>What the leader of a group says, its own group first.</summary>
    private static IReadOnlyList<MappedGroup> AskLeader(NodeAccess access, MappedGroup known, TimeSpan patience)
    {
        long start = Stopwatch.GetTimestamp();
        IReadOnlyList<string> candidates = known.Addresses;
        string trouble = "";
        HashSet<string> denied = [];
        while (Stopwatch.GetElapsedTime(start) < patience)
        {
            foreach (string address in candidates)
            {
                (string host, int port) = HostPort.Parse(address);
                try
                {
                    using RespClient client = access.Connect(host, port, AnswerLimit);
                    RespReply reply = client.Call("CLUSTER", "NODES");
                    if (reply.IsError)
                        throw new NodeRefusalException(address, reply.Text);

                    IReadOnlyList<MappedGroup> all = MappedGroup.Parse(reply.Text, out bool isFromLeader);
                    if (isFromLeader)
                        return all;

                    trouble = $"{address} knows no leader of its group";
                    if (all.Count > 0) // a node that has just joined knows nobody
                        candidates = all[0].Addresses; // the rest is asked first: this one may be cut off
                }
                catch (IOException exception)
                {
                    trouble = exception is NodeRefusalException ? exception.Message : $"{address}: {exception.Message}";
                    if (exception is NodeRefusalException { IsDenial: true } && denied.Add(address)
                        && denied.IsSupersetOf(candidates))
                    {
                        throw;
                    }
                }
            }

            Thread.Sleep(Pause);
        }

        throw new IOException(trouble);
    }
}
