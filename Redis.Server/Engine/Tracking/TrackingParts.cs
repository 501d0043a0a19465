namespace Redis.Server.Engine;

/// <summary>Attaches the state of client-side caching (CLIENT TRACKING) to a <see cref="CommandContext"/>.</summary>
internal static class TrackingParts
{
    extension(CommandContext context)
    {
        /// <summary>
        /// This node's table of the keys that clients track, created on first use. It sends the invalidation messages.
        /// </summary>
        public Invalidations Invalidations => context.Parts.Get(static ownerContext =>
        {
            Invalidations invalidations = new(ownerContext.Databases);
            // As in Redis, a client that runs FLUSHDB or FLUSHALL gets its invalidation messages before the reply.
            ownerContext.OnDatabaseFlushed = () => invalidations.FlushOwnChanges(beforeReply: true);
            return invalidations;
        });
    }
}
