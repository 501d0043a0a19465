using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;

namespace Raft.Storage.AspNetCore;

/// <summary>Decides which requests the page serves, beyond what the program's authorization decides.</summary>
internal static class PageAccess
{
    /// <summary>Whether the program has said who may see the page. ASP.NET Core then enforces that.</summary>
    /// <remarks>
    /// A fallback policy admits every customer, so it does not count. Nor does the AllowAnonymous of a group, which
    /// would also cancel the page's own policy. A group's metadata precedes that of its endpoints.
    /// </remarks>
    public static bool HasRule(Endpoint? endpoint)
    {
        EndpointMetadataCollection metadata = endpoint?.Metadata ?? EndpointMetadataCollection.Empty;
        if (metadata.GetMetadata<IAllowAnonymous>() is not null)
            return metadata.SkipWhile(item => item is not StorePage).OfType<IAllowAnonymous>().Any();

        return metadata.GetMetadata<IAuthorizeData>() is not null;
    }

    /// <summary>Whether a browser has sent the request for a page of this very origin.</summary>
    /// <remarks>
    /// Browsers send Sec-Fetch-Site only over HTTPS and to the local machine, and otherwise just the origin. The
    /// framework's own check would also trust the origins of the program's CORS policy.
    /// </remarks>
    public static bool IsSameOrigin(HttpRequest request)
    {
        if (request.Headers["Sec-Fetch-Site"] is [_, ..] site)
            return site == "same-origin";

        return string.Equals(
            request.Headers.Origin, $"{request.Scheme}://{request.Host}", StringComparison.OrdinalIgnoreCase);
    }
}
