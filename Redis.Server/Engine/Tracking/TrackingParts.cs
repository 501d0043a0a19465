namespace Redis.Server.Engine;

/// <summary>The client-side caching components attached to a <see cref="CommandContext"/>.</summary>
internal static class TrackingParts
{
    extension(CommandContext context)
    {
        /// <summary>This node's tracking table.</summary>
        public Invalidations Invalidations => context.Parts.Get(static own =>
        {
            Invalidations made = new(own.Databases);
            own.Flushed = () => made.FlushOwnChanges(beforeReply: true);
            return made;
        });
    }
}
