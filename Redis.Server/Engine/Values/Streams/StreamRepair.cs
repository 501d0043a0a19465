using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>Finds and mends the faults that a lower XSETID or a trim can leave in a stream's nodes.</summary>
internal static class StreamRepair
{
    /// <summary>Whether a node has no live entry, or has ids that are out of order.</summary>
    public static bool NeedsRepair(this StreamValue stream)
    {
        IdTable<StreamNode> nodes = stream.Nodes;
        for (IdPosition at = nodes.First; !nodes.IsNone(at); at = nodes.Next(at))
        {
            if (stream.HasNoLiveEntry(at) || !new StreamCursor(nodes, at).AscendsUpTo(IdAfter(stream, at)))
                return true;
        }

        return false;
    }

    /// <summary>
    /// Removes the nodes without live entries, for which Redis refuses a whole file, and all that keeps a search from
    /// finding an entry. Only the faulty nodes are copied. Earlier group versions get what their releases did.
    /// </summary>
    public static void Repair(this StreamValue stream, int groupVersion)
    {
        IdTable<StreamNode> nodes = stream.Nodes;
        if (groupVersion >= GroupVersion.SoundStreams)
        {
            if (!stream.NeedsRepair())
                return;

            // These come first, because what a deleted entry hides depends on the id of the following node.
            ChangeNodes(nodes, stream.HasNoLiveEntry, RemoveDeletedEntries);
            ChangeNodes(nodes, at => FirstLiveIdOf(nodes, at) < nodes.IdAt(at), at => MoveToFirstLiveId(stream, at));
            stream.UpdateFirstId();
        }

        if (groupVersion >= GroupVersion.AscendingStreamIds)
            ChangeNodes(nodes, at => HidesLaterEntries(stream, at), RemoveDeletedEntries);

        void RemoveDeletedEntries(IdPosition node) => stream.RewriteNode(node, nodes.IdAt(node));
    }

    /// <summary>Whether all entries must be added anew, which is the cure of earlier group versions.</summary>
    public static bool NeedsRebuild(this StreamValue stream, int groupVersion) =>
        groupVersion < GroupVersion.SoundStreams && HasMisplacedNodes(stream);

    /// <summary>Whether a node is empty, or keeps a search from finding an entry.</summary>
    private static bool HasMisplacedNodes(StreamValue stream)
    {
        IdTable<StreamNode> nodes = stream.Nodes;
        for (IdPosition at = nodes.First; !nodes.IsNone(at); at = nodes.Next(at))
        {
            StreamCursor entries = new(nodes, at);
            if (nodes.ValueAt(at).IsEmpty || (entries.MoveNext() && entries.Id < nodes.IdAt(entries.Node)))
                return true;
            if (HidesLaterEntries(stream, at))
                return true;
        }

        return false;
    }

    /// <summary>Whether a deleted entry has a higher id than what follows it, which takes a lower XSETID.</summary>
    private static bool HidesLaterEntries(StreamValue stream, IdPosition node)
    {
        if (!stream.Nodes.ValueAt(node).HasDeletedEntries)
            return false;

        return stream.LastIdOf(node) > IdAfter(stream, node) || new StreamCursor(stream.Nodes, node).FindDescendingId();
    }

    /// <summary>The id that no entry of a node may exceed.</summary>
    private static StreamId IdAfter(StreamValue stream, IdPosition node)
    {
        IdPosition next = stream.Nodes.Next(node);
        return stream.Nodes.IsNone(next) ? stream.LastId : stream.Nodes.IdAt(next);
    }

    private static StreamId FirstLiveIdOf(IdTable<StreamNode> nodes, IdPosition node)
    {
        StreamCursor entries = new(nodes, node);
        entries.MoveNext();
        return entries.Id;
    }

    // The nodes are selected first, and found again by id, because a change may invalidate all positions.
    private static void ChangeNodes(
        IdTable<StreamNode> nodes, Func<IdPosition, bool> needsChange, Action<IdPosition> change)
    {
        List<StreamId> selected = [];
        for (IdPosition at = nodes.First; !nodes.IsNone(at); at = nodes.Next(at))
        {
            if (needsChange(at))
                selected.Add(nodes.IdAt(at));
        }

        foreach (StreamId node in selected)
            change(nodes.SeekBack(node));
    }

    private static void MoveToFirstLiveId(StreamValue stream, IdPosition node)
    {
        StreamId id = FirstLiveIdOf(stream.Nodes, node);
        if (!stream.Nodes.TryFind(id, out _)) // RESTORE accepts a payload that has an id twice
            stream.RewriteNode(node, id);
    }
}
