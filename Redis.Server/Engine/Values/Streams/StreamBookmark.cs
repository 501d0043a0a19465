namespace Redis.Server.Engine.Values;

/// <summary>
/// The saved position of an entry in a Redis stream. With a bookmark, the next entry is found without scanning its node
/// from the start. A bookmark is valid until any node is removed from the stream.
/// </summary>
/// <param name="Id">The entry's id.</param>
/// <param name="Node">The id of its node.</param>
/// <param name="NodePosition">The node's position in the stream's table of nodes.</param>
/// <param name="Offset">
/// The byte offset of the entry's last listpack element. It is relative to the end of the node's header (the master
/// entry), because the header changes size when its counts do.
/// </param>
/// <param name="RemovedNodeCount">
/// The stream's count of removed nodes when the bookmark was made. If the count has changed, the bookmark is stale.
/// </param>
internal readonly record struct StreamBookmark(
    StreamId Id, StreamId Node, IdPosition NodePosition, int Offset, long RemovedNodeCount);
