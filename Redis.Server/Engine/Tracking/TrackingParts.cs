namespace Redis.Server.Engine;

/// <summary>Attaches the state of client-side caching (CLIENT TRACKING) to a <see cref="CommandContext"/>.</summary>
internal static class TrackingParts
{
    extension(CommandContext context)
    {
        /// <summary>This node's tracking table.</summary>
        public Invalidations Invalidations => context.Parts.Get(static ownerContext =>
        {
            Invalidations invalidations = new(ownerContext.Databases);
            ownerContext.OnDatabaseFlushed = () => invalidations.FlushOwnChanges(beforeReply: true);
            return invalidations;
        });
    }
}
