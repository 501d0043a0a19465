using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;

namespace Raft.Storage.LowLevel;

/// <summary>A peer refused the handshake because this node has been removed from the cluster.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed class NodeRemovedException(string message) : IOException(message);
