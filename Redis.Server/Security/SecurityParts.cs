using Redis.Server.Data;

namespace Redis.Server.Security;

/// <summary>What users add to the replicated state.</summary>
internal static class SecurityParts
{
    extension(CommandContext context)
    {
        /// <summary>Rights that come with entries.</summary>
        public CallerRights CallerRights => context.Parts.Get(static own => new CallerRights(own));
    }
}
