namespace Redis.Server.Engine;

/// <summary>
/// The saved position of a stream entry, from which the next entry is found without scanning the node (the listpack
/// that holds the entry). It is valid until a node is removed.
/// </summary>
/// <param name="Id">The entry's id.</param>
/// <param name="Node">The id of its node.</param>
/// <param name="NodePosition">The node's position in the table.</param>
/// <param name="Offset">
/// The byte offset of the entry's last listpack element. It is relative to the end of the node's header (the master
/// entry), because the header changes size when its counts do.
/// </param>
/// <param name="RemovedNodeCount">The stream's count of removed nodes when the mark was made.</param>
internal readonly record struct StreamBookmark(
    StreamId Id, StreamId Node, IdPosition NodePosition, int Offset, long RemovedNodeCount);
