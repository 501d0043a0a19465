namespace Redis.Server.Engine;

/// <summary>
/// A saved position of an entry, from which the next one is found without scanning the node. It is valid until a node
/// is removed.
/// </summary>
/// <param name="Id">The entry's id.</param>
/// <param name="Node">The id of its node.</param>
/// <param name="Place">The node's position in the table.</param>
/// <param name="Offset">
/// The position of the entry's last element, relative to the end of the master entry, which may grow.
/// </param>
/// <param name="Removals">The stream's count of removed nodes when the mark was made.</param>
internal readonly record struct StreamMark(StreamId Id, StreamId Node, IdPosition Place, int Offset, long Removals);
