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
        RaftSnapshot about = NodeSnapshot.Read(file, what, null, out Stream stream, out NodeSnapshotContent has);
        using BinaryReader reader = new(stream);
        Rule.Holds(NodeSnapshot.ReadVersion(stream, has) == 0, $"{what} has an application version");
        if (has >= NodeSnapshotContent.ProposalsResultsAndState)
            reader.ReadBytes(reader.ReadInt32());

        List<Guid> tokens = [];
        for (int left = has == NodeSnapshotContent.State ? 0 : reader.ReadInt32(); left > 0; left--)
        {
            (Guid token, _, int length) = (new Guid(reader.ReadBytes(16)), reader.ReadInt64(), reader.ReadInt32());
            reader.ReadBytes(length < 0 ? ~length : length);
            if (has >= NodeSnapshotContent.WithFingerprints)
                Fingerprint.Read(reader);

            if (length < 0)
                world.Ledger.RememberRefusal(token);
            else
                tokens.Add(token);
        }

        using MemoryStream state = new(reader.ReadBytes((int)(stream.Length - stream.Position)));
        using TarReader? archive = world.Settings.IsDurable ? new TarReader(state) : null;
        IListMachine copy =
            world.Settings.IsTyped ? new TypedListMachine(0, world.Ledger) : new ListMachine(0, world.Ledger);
        copy.Restore(archive is null ? state : archive.GetNextEntry()!.DataStream ?? Stream.Null);
        world.Ledger.CheckState(what, about.Id.Last.Index, copy.Values, tokens);

        // The founder takes no proposal before all members have joined, but a leader that replaces it may.
        int members = copy.Values.Count == 0 ? 1
            : world.Settings.FormsUnderFaults ? Math.Min(2, world.Nodes.Length) : world.Nodes.Length;
        Rule.Holds(about.Configuration.Members.Count >= members, $"{what} lacks members");
        return copy.Values.Count;
    }
}
