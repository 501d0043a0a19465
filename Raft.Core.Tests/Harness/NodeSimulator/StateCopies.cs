using System.Formats.Tar;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>Checks a snapshot or a backup as soon as it exists, whether or not a node ever loads it.</summary>
internal static class StateCopies
{
    /// <returns>The number of values in the file.</returns>
    public static int Check(NodeWorld world, string what, Stream file)
    {
        RaftSnapshot about = NodeSnapshot.Read(file, what, "simulated", out Stream stream, out NodeSnapshotContent has);
        Rule.Holds(about.Configuration.Members.Count == world.Nodes.Length, $"{what} lacks members");
        using BinaryReader reader = new(stream);
        if (has == NodeSnapshotContent.ProposalsResultsAndState)
            reader.ReadBytes(reader.ReadInt32());

        List<Guid> tokens = [];
        for (int left = has == NodeSnapshotContent.State ? 0 : reader.ReadInt32(); left > 0; left--)
        {
            tokens.Add(new Guid(reader.ReadBytes(16)));
            _ = (Expiry: reader.ReadInt64(), Result: reader.ReadBytes(reader.ReadInt32()));
        }

        using MemoryStream state = new(reader.ReadBytes((int)(stream.Length - stream.Position)));
        using TarReader? archive = world.Settings.IsDurable ? new TarReader(state) : null;
        IListMachine copy =
            world.Settings.IsTyped ? new TypedListMachine(0, world.Ledger) : new ListMachine(0, world.Ledger);
        copy.Restore(archive is null ? state : archive.GetNextEntry()!.DataStream ?? Stream.Null);
        world.Ledger.CheckState(what, about.Id.Last.Index, copy.Values, tokens);
        return copy.Values.Count;
    }
}
